//go:build integration || full

// Package random_test runs a small bank in two processes, while random traffic, operations and faults overlap. It then
// checks seventeen laws with code that does not use cqrsflow's engines. README.md describes the test, and how to repeat
// a failure.
//
// The files, in the order of a run:
//
//   - generate and plan: a seed becomes a list of steps.
//   - releases, overlay, servers, database, link, kafkalink, process and system: the system, and the means to make it
//     fail.
//   - run, caller, send, traffic, cards, publish, bulk and erasure: the steps of callers, which write to the journal.
//   - operations, deploy, consumers, repairs, settle, backup, faults and aim: the steps of operators, and the faults.
//   - status and operator: the faults have ended, and an operator does what the system asks for.
//   - log, model, laws and law_*: the results are compared with the journal.
//
// The files falsified and mutants show that the laws can fail.
package random_test
