//go:build full

// Package longlog tests cqrsflow with a long log and little memory. The kernel kills a process that needs more than it
// may use, so what a process keeps in memory must not grow with the log.
//
// By default, the log is short. This is the long one, ten million events of five
// million orders, with a gigabyte for each process:
//
//	CQRSFLOW_EVENTS=10000000 go test -tags full ./integration/longlog -v -timeout 3h
//
// Backup and restore are tested in the same way. At the end, a table shows how long each role took, and how much memory
// it had resident at most.
package longlog
