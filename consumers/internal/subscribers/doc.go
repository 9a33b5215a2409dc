// Package subscribers is the sink with which package runner calls subscribers. Applications use package subscriber.
//
// A session stores the events of a batch as jobs, in the transaction of the checkpoint (session.go). So no call holds
// up the partition. The partition's dispatcher (package jobqueue) attempts the jobs that are due (attempt.go,
// handler.go). effects.go and resume.go serve backup, restore and erasure.
//
// The offsets are stored both in PostgreSQL and in Kafka, so after a failover of PostgreSQL, a subscriber normally
// continues at the offsets in Kafka. But its jobs are stored only in PostgreSQL, and may be lost. So a partition that
// had jobs goes back to the older offset in PostgreSQL. The latest actions of operators are applied again from Kafka.
package subscribers
