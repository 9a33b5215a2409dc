package runner

import (
	"cmp"
	"context"
	"errors"
	"sort"

	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// comparePartitions orders partitions by topic and number.
func comparePartitions(p, q readmodel.Partition) int {
	return cmp.Or(cmp.Compare(p.Topic, q.Topic), cmp.Compare(p.Number, q.Number))
}

// noCommand is the Checkpoint.CommandOffset of a partition in which no command has been applied.
const noCommand = -1

// containsRejected reports whether the batch contains the rejected event or outcome.
func containsRejected(b *readmodel.Batch, rejection *readmodel.RejectionError) bool {
	if rejection.Aggregate != "" && rejection.Aggregate != b.Partition.Aggregate {
		return false
	}

	if rejection.Outcome {
		i := sort.Search(len(b.Outcomes), func(i int) bool { return b.Outcomes[i].Offset >= rejection.Offset })
		return i < len(b.Outcomes) && b.Outcomes[i].Offset == rejection.Offset &&
			b.Outcomes[i].Address().Key() == rejection.Stream
	}

	i := sort.Search(len(b.Events), func(i int) bool { return b.Events[i].Offset >= rejection.Offset })
	return i < len(b.Events) && b.Events[i].Offset == rejection.Offset && b.Events[i].Key() == rejection.Stream
}

// ErrDependent is a sink's reason for rejecting an event that another consumer has dead-lettered. The sink must mark
// the dead letter for a retry when that consumer has caught up.
var ErrDependent = errors.New("its row is dead-lettered, and has to be updated first")

// ErrHeld is a sink's error for a batch that it can only apply a little later, although nothing has failed. Either a
// rebuild blocks writes while it switches readers to a new version, or the data from which the sink derives its rows is
// not ready, or a subscriber has too many waiting events.
var ErrHeld = errors.New("the batch must wait")

// PartialHoldError is an ErrHeld that concerns only the records from an offset on. If the hold lasts, the runner passes
// the earlier records to the sink on their own. A JointSink must not return it.
type PartialHoldError struct {
	// From is the offset of the first record that must wait.
	From int64
	// Reason completes the message of ErrHeld, such as "for the list orders".
	Reason string
}

func (e PartialHoldError) Error() string { return ErrHeld.Error() + " " + e.Reason }

// Unwrap returns ErrHeld.
func (PartialHoldError) Unwrap() error { return ErrHeld }

// Sink is a store that a projection writes to. It is safe for concurrent use.
type Sink interface {
	// Open takes over a partition. After any error except event.ErrCorrupt, the runner calls Open again.
	Open(ctx context.Context, p readmodel.Partition) (Session, error)
}

// JointSink is a Sink that can store the batches of several partitions in one step.
type JointSink interface {
	Sink
	// ApplyAll is like Session.Apply, but stores either all steps or none. It applies their events in the order of
	// Merge.
	ApplyAll(ctx context.Context, steps []Step) error
}

// RemoteSink is a Sink that waits for another server than PostgreSQL.
type RemoteSink interface {
	Sink
	// StallCauses names for operators what can keep a batch from ending.
	StallCauses() string
}

// stallCauses names what can keep a batch of any sink from ending.
func stallCauses(sink Sink) string {
	if remote, ok := sink.(RemoteSink); ok {
		return remote.StallCauses()
	}

	return "the read model's code hangs, or its statements wait for a lock"
}

// Step is a batch, and the session of its partition.
type Step struct {
	Session Session
	Batch   *readmodel.Batch
}

// Session is a sink's session for an owned partition. Only one goroutine uses it at a time.
type Session interface {
	// Checkpoint returns where to continue, and false if the partition has never been processed.
	Checkpoint() (readmodel.Checkpoint, bool)
	// DeadLetters returns the partition's dead letters, in offset order.
	DeadLetters(ctx context.Context) ([]readmodel.DeadLetter, error)
	// Apply stores the batch. Apply need not wait for the disk, so a crash of the store may undo the batch together
	// with its checkpoint. The exception is a batch in which From equals To and CompareOnly is false: it makes itself
	// and all earlier batches durable. A batch with HasBacklog may even stay in the memory of the process. If it is
	// lost there, a later call fails with wire.ErrFenced.
	//
	// After an error, either nothing has been stored, or a repetition corrects the partial result. The error is one of
	// the following:
	//
	//   - A *RejectionError. The runner dead-letters that stream and retries the rest of the batch. Several rejections
	//     should be combined with errors.Join, which saves an attempt for each.
	//   - wire.ErrFenced. Another process owns the partition, so the runner opens it again.
	//   - ErrHeld or event.ErrUnavailable. The runner retries the batch, and never skips it.
	Apply(ctx context.Context, b *readmodel.Batch) error
	// Close gives up the partition. No batch is applied after it.
	Close() error
}
