// Package runner runs projections. It reads the events (or outcomes) of aggregate types as a member of a consumer
// group, and passes them to a Sink, which stores a read model and its checkpoints.
//
// It is an engine of cqrsflow: programs do not import it, and its API is not promised.
//
// # Data flow
//
//	Kafka → feed (feed.go) → a queue per partition (queue.go) → a lane plans a round (lane.go, merge.go)
//	      → decode, wanted? parked? (batch.go) → Sink: changes, dead letters and checkpoints in one step → group offset (commit.go)
//
// The consumer group only divides the partitions (assign.go) and gets the offsets. A worker opens each (worker.go,
// open.go) and subscribes to a feed. All partitions of a process that keep up with the log share one feed, so a record
// is fetched once, however many read models there are. A partition that is behind uses its runner's own feed, which
// pauses it while its queue is full.
//
// A lane takes what its partitions have queued, and applies it in one step. Meanwhile the queues fill, so batches grow
// with the load. While the sink refuses many events, batches are kept small, so that progress is committed
// (throttle.go).
//
// # States
//
// A partition's State is what operators see:
//
//	Opening ──checkpoint read──▶ Live ◀──store fails / is back──▶ Retrying
//	   ▲                          │ │
//	   └─fenced, offset unknown───┘ └──the log lost data, a bug──▶ Stopped, until it is assigned again
//
// A record is read (worker.position), then stored with a checkpoint (worker.checkpoint), then confirmed: a quiet
// lane makes one durable transaction, because the others do not wait for the disk.
//
// # Subtleties
//
// Reading starts at the sink's checkpoint. The group's offset is only written, never used, and an offset that is out of
// range is an error, not a reset.
//
// Transaction markers occupy offsets. The feed returns them with the records, so that a checkpoint can pass them
// and lag becomes 0. Offsets that leave nothing to store move the stored checkpoint only with the next batch that
// stores something.
//
// A batch with an unknown result is retried. If it had been applied after all, the sink's compare-and-set fails with
// event.ErrFenced, and the partition is reopened at the stored checkpoint.
//
// Records are shared by all runners of a feed, and must not be modified.
//
// Lock order: lane.mu, worker.mu, Feed.mu; and commits.sending, Runner.mu, commits.mu.
package runner
