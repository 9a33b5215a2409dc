// Package random_test runs a small bank in two processes, while random traffic, operations and faults overlap. It then
// checks five laws with code that does not use cqrsflow's engines. docs/concepts/randomized-test.md describes the test,
// and how to repeat a failure.
//
// The files, in the order of a run:
//
//   - generate and plan: a seed becomes a list of steps.
//   - releases, servers, database, link, process and system: the system, and the means to make it fail.
//   - run, caller, traffic, erasure, operations, backup and faults: the steps, which write to the journal.
//   - status and operator: the faults have ended, and an operator does what the system asks for.
//   - log, model, laws and law_*: the results are compared with the journal.
package random_test
