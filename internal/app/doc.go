// Package app assembles a program from its parts, and runs it. `cqrsflow serve`, `cqrsflow dev` and applications that
// embed cqrsflow all use one start sequence, Process.start. Everything stops in the reverse order, in the stages of
// package lifecycle.
//
// The core does not import any feature. A feature describes itself in a Feature, and adds steps to the start sequence
// with Process.At.
//
// This package only connects components. Its subpackages contain the logic around them: program checks the
// application's parts, deployment verifies the topics and the database, datadir manages the data directory, and
// consumeradmin carries out the requests of operators.
package app
