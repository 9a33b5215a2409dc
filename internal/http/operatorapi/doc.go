// Package operatorapi declares the HTTP API for operators, and contains both of its ends. The API reports the status of
// the pipeline, and changes its consumers, their jobs and the versions of read models. The pipeline is the path of the
// data: the processors that decide commands, and the consumers of their events.
//
// Each operation is a [Verb] in verbs.go. [Routes] serves them all, on the public port and on the operations port,
// which differ only in how they identify the caller (ADR 110). The command line and the console use [Verb.Call].
package operatorapi
