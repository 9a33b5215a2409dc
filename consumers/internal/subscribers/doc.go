// Package subscribers is the sink with which package runner calls subscribers. Applications use package subscriber.
//
// A session stores the events of a batch as jobs, in the transaction of the checkpoint (session.go). So no call holds
// up the partition. The partition's dispatcher (package jobqueue) attempts the jobs that are due (attempt.go,
// handler.go). effects.go and resume.go serve backup, restore and erasure.
package subscribers
