package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sort"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

// Source is a kind of topic of an aggregate type.
type Source string

// The sources that a projection can read. Of the outcomes, it gets those of commands that led to no event of their own.
const (
	Events   Source = "events"
	Outcomes Source = "outcomes"
)

// Partition is a partition of a topic that a projection reads.
type Partition struct {
	// Aggregate is the aggregate type, or the boundary, whose topic it is.
	Aggregate string
	Source    Source
	Topic     string
	// TopicID distinguishes a topic from a later one with the same name, and from itself before it lost records
	// (topology.Recovery.LogID).
	TopicID [16]byte
	Number  int32
}

// String returns, for example, "order.events/3".
func (p Partition) String() string {
	return fmt.Sprintf("%s.%s/%d", p.Aggregate, p.Source, p.Number)
}

func (p Partition) compare(q Partition) int {
	return cmp.Or(cmp.Compare(p.Topic, q.Topic), cmp.Compare(p.Number, q.Number))
}

// Checkpoint is how far a projection has durably processed a partition. The zero Checkpoint is the start.
type Checkpoint struct {
	TopicID [16]byte
	// Next is the offset to read next.
	Next int64
	// CommandOffset is the offset of the last command whose last event has been applied; -1 before the first.
	CommandOffset int64
}

// Batch is what a sink applies in one step: changes, parked events, and the checkpoint. A sink must not keep
// references to a batch or anything in it after Apply returns.
type Batch struct {
	Partition Partition
	// From is the checkpoint that the store must still have. To is the one after the batch. They are equal if the batch
	// retries parked events, and if it is empty, so that the store only compares.
	From, To Checkpoint
	// CompareOnly is set in an empty batch that need not make earlier ones durable.
	CompareOnly bool
	// Events are the decoded events of the types that the projection wants, in offset order. Outcomes are in offset
	// order, too. Those of a transaction over several streams are in one batch, unless some of them are parked.
	Events   []event.Recorded
	Outcomes []event.Outcome
	// AddDeadLetters are pointers to add; each replaces an existing one with the same offset. Unpark are the offsets of
	// pointers to remove. If one of them does not exist any more, somebody else has applied or dropped the event, and
	// the whole batch fails with event.ErrFenced.
	AddDeadLetters    []DeadLetter
	RemoveDeadLetters []int64
	// Gaps are streams from which an operator dropped events, so that their versions may jump in this batch. In any
	// other stream, a jump is event.ErrCorrupt.
	Gaps map[event.StreamKey]bool

	// correctedTimes has, by offset, the times by which to merge events whose recorded time is wrong.
	correctedTimes map[int64]time.Time
}

// contains reports whether the batch has what was refused.
func (b *Batch) contains(p *RejectionError) bool {
	switch {
	case p.Aggregate != "" && p.Aggregate != b.Partition.Aggregate:
		return false
	case p.Outcome:
		at := sort.Search(len(b.Outcomes), func(i int) bool { return b.Outcomes[i].Offset >= p.Offset })
		return at < len(b.Outcomes) && b.Outcomes[at].Offset == p.Offset && b.Outcomes[at].Address().Key() == p.Stream
	}

	at := sort.Search(len(b.Events), func(i int) bool { return b.Events[i].Offset >= p.Offset })
	return at < len(b.Events) && b.Events[at].Offset == p.Offset && b.Events[at].Key() == p.Stream
}

// DeadLetter is an entry of the dead-letter queue, a parked event: its place in the log, and why it was parked.
type DeadLetter struct {
	Stream         event.StreamKey
	Offset         int64
	Reason         string
	Attempts       int
	DeadLetteredAt time.Time
	// Retry is set by an operator. The partition's worker then retries all parked events of the stream.
	Retry bool
	// Dropped is set by an operator to skip the event for good. The pointer no longer parks its stream, but remains
	// until the stream's next event has been applied across the gap (Batch.Gaps).
	Dropped bool
}

// RejectionError is a sink's error for an event that it refuses. The event's stream is parked from there on.
type RejectionError struct {
	// Aggregate, Stream and Offset identify the event or, if Outcome is true, the outcome.
	Aggregate string
	Stream    event.StreamKey
	Offset    int64
	Outcome   bool
	Err       error
}

// Error implements error.
func (p *RejectionError) Error() string {
	return fmt.Sprintf("event at offset %d of stream %s: %v", p.Offset, p.Stream, p.Err)
}

// Unwrap returns the reason.
func (p *RejectionError) Unwrap() error { return p.Err }

// ErrHeld is a sink's error for a batch that it can only apply a little later, although nothing is wrong: the version
// is being compared for a switch, or what it is made of is not there yet.
var ErrHeld = errors.New("the batch must wait")

// Reject returns the error that Apply must return for an event that the read model cannot apply.
func Reject(e *event.Recorded, err error) error {
	return &RejectionError{Aggregate: e.Address().Log(), Stream: e.Key(), Offset: e.Offset, Err: err}
}

// Follows reports whether an event is the next one after the stored version; false means that it has been applied
// already. A gap is event.ErrCorrupt, unless it is in b.Gaps.
func (b *Batch) Follows(e *event.Recorded, stored event.Version) (bool, error) {
	switch {
	case e.Version <= stored:
		return false, nil
	case e.Version != stored+1 && !b.Gaps[e.Key()]:
		return false, fmt.Errorf("%w: %s has version %d at offset %d, after %d",
			event.ErrCorrupt, e.Address(), e.Version, e.Offset, stored)
	}

	return true, nil
}

// Sink is a store that a projection writes to. It is safe for concurrent use.
type Sink interface {
	// Open takes over a partition. Unless the error is event.ErrCorrupt, Open is called again.
	Open(ctx context.Context, p Partition) (Session, error)
}

// JointSink is a Sink that can store the batches of several partitions in one step.
type JointSink interface {
	Sink
	// ApplyAll is Session.Apply for all steps, or none. It applies their events in the order of Merge.
	ApplyAll(ctx context.Context, steps []Step) error
}

// Step is a batch, and the session of its partition.
type Step struct {
	Session Session
	Batch   *Batch
}

// Session is a sink's session for an owned partition. Only one goroutine uses it at a time.
type Session interface {
	// Checkpoint returns where to continue, and false if the partition has never been processed.
	Checkpoint() (Checkpoint, bool)
	// DeadLetters returns the pointers of the partition, in offset order.
	DeadLetters(ctx context.Context) ([]DeadLetter, error)
	// Apply stores the batch. If the store crashes, it may undo that, with the checkpoint, until a batch whose From
	// equals its To, and which is no Witness, has been applied.
	//
	// After an error, either nothing has been stored, or only what a repetition corrects. The error is a *Poison (the
	// runner parks that stream and retries the rest), event.ErrFenced (somebody else owns the partition, so it is
	// reopened), ErrHeld, or event.ErrUnavailable (the runner retries the batch, and never skips it). A sink that knows
	// of several refused events should return all of them with errors.Join, which saves an attempt for each.
	Apply(ctx context.Context, b *Batch) error
	// Close gives up the partition. No batch is applied after it.
	Close() error
}
