// Package runner runs projections. It reads the events (or outcomes) of aggregate types as a member of a consumer
// group, and passes them, partition by partition, to a Sink, which stores a read model and its checkpoint.
//
// It is an engine of cqrsflow: programs do not import it, and its API is not promised.
//
// # Data flow
//
//	Kafka → poll loop (runner.go) → a queue per partition (worker.go) → decode, wanted? parked? (batch.go, reader.go)
//	      → Sink session: changes, dead letters and checkpoint in one step (apply.go) → group offset (commit.go)
//
// The poll loop only distributes records and never blocks. Each partition has a worker goroutine from its assignment
// (assign.go, open.go) to its revocation, which decodes and applies its records. So partitions do not wait for each
// other. A partition whose queue is full, or whose sink fails, is paused.
//
// # States
//
// A partition's State is what operators see:
//
//	Opening ──checkpoint read──▶ Live ◀──store fails / is back──▶ Retrying
//	   ▲                          │ │
//	   └─fenced, offset unknown───┘ └──the log lost data, a bug──▶ Stopped, until it is assigned again
//
// Below that, its fetchState goes seeking → fetching, and → offsetUnknown → seeking if the brokers refuse its offset.
//
// A record is read (worker.position), then stored with a checkpoint (worker.checkpoint), then confirmed: a quiet
// partition makes one durable transaction, because the others do not wait for the disk.
//
// # Subtleties
//
// Reading starts at the sink's checkpoint. The group's offset is only written, never used: the client's offsets are
// replaced as soon as they are fetched, and an offset that is out of range is an error, not a reset. If a record has
// a lower offset than the one before, the topic was recreated or truncated while it was being read.
//
// Transaction markers occupy offsets. The client returns them with the records, so that a checkpoint can pass them
// and lag becomes 0. Offsets that leave nothing to store move the stored checkpoint only with the next batch that
// stores something.
//
// Rebalances are blocked from the poll until its records are distributed. Otherwise a record could reach the worker
// of a later assignment whose checkpoint is before it, and the records between would be lost.
//
// A batch with an unknown result is retried. If it had been applied after all, the sink's compare-and-set fails with
// event.ErrFenced, and the partition is reopened at the stored checkpoint.
//
// Lock order: Runner.mu and worker.mu are never held at the same time; commits.sending is taken before
// commits.mu.
package runner
