// Package runner is the engine of projections, search indexes and subscribers. It reads the events (or outcomes) of
// aggregate types as a member of a consumer group, and passes them to a Sink, which stores the checkpoints.
//
// # Terms
//
//   - A feed is a Kafka client that fetches records for the workers.
//   - A worker owns one partition, with its queue of records and its checkpoint.
//   - A lane is the goroutine that passes the batches of one or more workers to the sink.
//   - To draft a batch means to assemble it from queued records or from dead letters.
//   - Housekeeping means batches without events, which only store, compare or confirm a checkpoint.
//   - A session is fenced if the stored checkpoint is not the expected one, usually because of another owner.
//
// # Data flow
//
//	Kafka → feed (feed.go) → a queue per partition (queue.go) → a lane plans an iteration (lane.go, merge.go)
//	      → decrypt (decrypt.go) → decode, filter, dead-letter (batch.go)
//	      → the Sink stores changes, dead letters and checkpoints at once → group offset (commit.go)
//
// The consumer group only divides the partitions (assign.go) and receives the offsets. A worker opens each partition
// (worker.go, open.go) and subscribes to a feed. All partitions of a process that keep up with the log share one feed,
// so a record is fetched once, regardless of the number of projections. A partition that is behind uses its runner's
// private feed, which pauses the partition while its queue is full.
//
// In each iteration, a lane takes the records that its partitions have queued, and applies them in one step. Meanwhile
// the queues fill, so batches grow with the load. While the sink rejects many events, batches are kept small, so that
// progress is committed (throttle.go).
//
// Small batches of several read models share one SQL transaction, because one command would otherwise cause dozens of
// requests. After a failure, each batch gets its own transaction, and the read model at fault stays out for a while.
//
// A read model that joins streams needs the same order in a rebuild as it had live. So an ordered lane merges all
// partitions by recorded time: it applies an event when every other partition has a later one, or is known to be at its
// end. A timeout for idle partitions, as in Kafka Streams, would delay every event, and would be wrong whenever a
// broker is slower.
//
// A process stays ready although an active projection fails, because that failure would otherwise stop all processes.
//
// # States
//
// A worker is a state machine. Its state has four parts, which only the transition methods in state.go change.
// A lane reads the state of its workers and calls their methods, but never writes their fields.
//
// State is the life cycle of the partition, which operators see:
//
//	Opening         → Live      the checkpoint has been read
//	Live            → Retrying  the sink fails
//	Retrying        → Live      an attempt succeeds
//	Live, Retrying  → Opening   the session is fenced, or the brokers do not have the topic or the offset
//	any             → Stopped   the log lost data, or the error is permanent; final until the next assignment
//
// batchPhase is the progress of the partition's next batch:
//
//	idle     → drafted  there are records, retried dead letters or housekeeping to store
//	drafted  → drafted  the attempt failed or was held; the batch, or its first part, is repeated after a pause
//	drafted  → idle     the batch was stored, or was dropped to be drafted again (throttled, in an ordered lane, or
//	                    after an operator has dropped a dead letter)
//	any      → failed   the session is fenced, the data is corrupt, or the next event's type is not registered
//	failed   → idle     the lane has returned the partition, and the session has ended
//
// durability is whether a crash of the store can undo the checkpoint. A record is first read (worker.position), then
// stored (worker.checkpoint), and then confirmed, because only a confirmation waits for the disk:
//
//	any                   → absent       a session began without a stored checkpoint
//	any                   → unconfirmed  a batch moved the checkpoint, or a session began with a stored checkpoint
//	any                   → durable      a batch that waits for the disk has been stored; it is repeated at intervals
//	unconfirmed           → witness      an ordered lane will compare this checkpoint in its next iteration
//	witness               → unconfirmed  that iteration has been stored
//
// deadLetterMode is how the worker finds dead letters to retry (retry.go):
//
//	polling   → draining  dead letters are due, and their records have been read
//	draining  → polling   no more are due, they or their records cannot be read, or a session begins
//
// # Subtleties
//
// Reading starts at the sink's checkpoint. The group's offset is only written, and is not read except for Config.Once.
// An offset that is out of range causes an error, not a reset.
//
// Transaction markers occupy offsets. The feed returns the markers with the records, so that a checkpoint can pass them
// and the lag becomes 0. Offsets that leave nothing to store move the stored checkpoint only with the next batch that
// stores something.
//
// A batch with an unknown result is retried. If the batch had been applied after all, the sink's compare-and-set fails
// with wire.ErrFenced, and the partition is reopened at the stored checkpoint.
//
// Records are shared by all runners of a feed, and must not be modified.
//
// Lock order: lane.mu, worker.mu, Feed.mu; and commits.sending, Runner.mu, commits.mu.
//
// A read model notices a retry or a drop within about a second. If a partition has very many dead letters, it takes a
// second for each 5,000 of them.
package runner
