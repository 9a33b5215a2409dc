//go:build integration || full

// Package contract_test checks that all kinds of consumers follow the same rules
// (docs/concepts/architecture.md#what-all-consumers-have-in-common).
//
// The contract is a table. Its columns are the consumers in kinds_test.go, and each test is a row. A cell is either a
// subtest, or an exemption with its reason. The tests run ./program on embedded servers, and use only what an operator
// has: the command line, the HTTP API, the metrics, the log and the topics.
package contract_test
