//go:build full

// Package robustness tests what happens when processes and servers fail under load. It kills `dev` and each role with
// kill -9, and restarts and pauses real servers. Afterwards, nothing may be lost, missing or duplicated.
//
// The tests use four helper packages: traffic sends commands, faults causes the failures, model computes the expected
// result, and validate compares that result with the log and the read models.
package robustness
