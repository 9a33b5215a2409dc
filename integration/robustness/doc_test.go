// Package robustness tests what happens when processes and servers fail under load. It kills `dev` and each role with
// kill -9, and restarts and pauses real servers. Afterwards, nothing may be lost, missing or duplicated.
//
// Its packages are traffic, which sends commands, faults, which causes the failures, model, which computes the expected
// result, and validate, which compares it with the log and the read models.
package robustness
