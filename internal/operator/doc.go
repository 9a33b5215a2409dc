// Package operator contains the requests and responses of the API for operators: the status of the pipeline, its
// consumers, and the versions of read models. Those for jobs are in package jobs.
//
// The server, the command line and the console share these types, so this package imports no engine.
package operator
