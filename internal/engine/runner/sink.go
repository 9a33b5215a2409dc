package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sort"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/jobs"
	"github.com/cqrsflow/cqrsflow/internal/wire"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Source is a kind of topic of an aggregate type.
type Source string

// The sources that a projection can read. Config.WantsOutcome selects among the outcomes.
const (
	Events   Source = "events"
	Outcomes Source = "outcomes"
)

// Partition is a partition of a topic that a projection reads.
type Partition struct {
	// Aggregate is the aggregate type or boundary to which the topic belongs.
	Aggregate string
	Source    Source
	Topic     string
	// TopicID distinguishes a topic from a later topic with the same name. It also changes when the topic is recovered
	// after a loss of records (topology.Recovery.LogID).
	TopicID [16]byte
	Number  int32
}

// String returns, for example, "order.events/3".
func (p Partition) String() string {
	return fmt.Sprintf("%s.%s/%d", p.Aggregate, p.Source, p.Number)
}

// compare orders partitions by topic and number.
func (p Partition) compare(q Partition) int {
	return cmp.Or(cmp.Compare(p.Topic, q.Topic), cmp.Compare(p.Number, q.Number))
}

// Checkpoint is how far a projection has processed a partition, according to its store. The zero Checkpoint is the
// start.
type Checkpoint struct {
	// TopicID is the Partition.TopicID of the log to which the offsets refer.
	TopicID [16]byte
	// Next is the offset to read next.
	Next int64
	// CommandOffset is the offset of the last command whose last event has been applied, or -1 if there is none.
	CommandOffset int64
	// Seek is an operator's last seek. Only a sink with Config.Once has seeks.
	Seek topology.Seek
	// Epochs is one more than the leader epoch of the last record that was read, or 0 if that is not known. It reveals
	// a loss of that record even after the log has grown beyond Next again (KIP-320).
	Epochs int32
}

func (c *Checkpoint) advancePast(rec *kgo.Record) {
	c.Next = rec.Offset + 1
	c.Epochs = rec.LeaderEpoch + 1
}

// LeaderEpoch returns the leader epoch of the last record that was read, or -1 if that is not known.
func (c Checkpoint) LeaderEpoch() int32 { return c.Epochs - 1 }

// In returns the checkpoint as an offset of a partition.
func (c Checkpoint) In(topic string, partition int32) kadm.Offset {
	return kadm.Offset{Topic: topic, Partition: partition, At: c.Next, LeaderEpoch: c.LeaderEpoch()}
}

// noCommand is the Checkpoint.CommandOffset of a partition in which no command has been applied.
const noCommand = -1

// Batch contains the changes, dead letters and checkpoint that a sink stores in one step. A sink must not keep
// references to a batch or its contents after Apply returns.
type Batch struct {
	Partition Partition
	// From is the checkpoint that the store must still contain. To is the checkpoint after the batch. They are equal if
	// the batch retries dead letters, and in an empty batch, for which the store only compares the checkpoint.
	From, To Checkpoint
	// CompareOnly is set in an empty batch for which the sink only compares From with the stored checkpoint. For any
	// other empty batch, the sink also waits until the earlier batches are on disk.
	CompareOnly bool
	// IsRetry is set if the batch retries dead letters. Its AddDeadLetters then only replace dead letters that still
	// exist, so that the batch cannot undo an operator's drop.
	IsRetry bool
	// Events are the decoded events of the types that the projection wants, in offset order. The events of a
	// transaction over several streams are in one batch, unless some of them are dead-lettered.
	Events []event.Recorded
	// Outcomes are in offset order.
	Outcomes []wire.Outcome
	// AddDeadLetters are the dead letters to add. Each replaces an existing dead letter with the same offset.
	AddDeadLetters []DeadLetter
	// RemoveDeadLetters are the offsets of the dead letters to remove. They can be dropped ones. If one of them no
	// longer exists, another process has applied the event, and the whole batch fails with wire.ErrFenced.
	RemoveDeadLetters []int64
	// Gaps are streams from which an operator dropped events, so that their versions may jump in this batch. In any
	// other stream, a jump is event.ErrCorrupt.
	Gaps map[event.StreamKey]bool
	// Jobs are the jobs to add (see OnceSession).
	Jobs []jobs.Row
	// FirstValid is set if the batch moves the checkpoint without reading events. The jobs before that offset are then
	// removed, and so are those from To.Next on.
	FirstValid *int64

	// records contains the records of Events, and possibly others, in offset order.
	records []*kgo.Record
	// correctedTimes contains, by offset, the merge times of events whose recorded time is wrong.
	correctedTimes map[int64]time.Time
}

// RecordAt returns the record of one of the batch's events. The record must not be modified.
func (b *Batch) RecordAt(offset int64) *kgo.Record {
	return b.records[sort.Search(len(b.records), func(i int) bool { return b.records[i].Offset >= offset })]
}

// contains reports whether the batch contains the rejected event or outcome.
func (b *Batch) contains(rejection *RejectionError) bool {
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

// DeadLetter is an entry of the dead-letter queue. It contains an event's place in the log, and the reason why the
// event was not applied.
type DeadLetter struct {
	Stream event.StreamKey
	Offset int64
	Reason string
	// Attempts counts the failed attempts. It is 0 for an event that has only waited behind another dead letter.
	Attempts       int
	DeadLetteredAt time.Time
	// Retry is set by an operator. The partition's worker then retries all dead letters of the stream.
	Retry bool
	// Dropped is set by an operator to skip the event permanently. The dead letter no longer blocks its stream, but
	// remains until the stream's next event has been applied across the gap (Batch.Gaps).
	Dropped bool
	// IsDependent is true if the sink has rejected the event with ErrDependent.
	IsDependent bool
}

// ErrDependent is a sink's reason for rejecting an event that another consumer has dead-lettered. The sink must mark
// the dead letter for a retry when that consumer has caught up.
var ErrDependent = errors.New("its row is dead-lettered, and has to be updated first")

// RejectionError is a sink's error for an event that it rejects. The runner dead-letters the event and all later events
// of its stream.
type RejectionError struct {
	// Aggregate, Stream and Offset identify the event or, if Outcome is true, the outcome.
	Aggregate string
	Stream    event.StreamKey
	Offset    int64
	Outcome   bool
	Err       error
}

// Error implements error.
func (e *RejectionError) Error() string {
	return fmt.Sprintf("event at offset %d of stream %s: %v", e.Offset, e.Stream, e.Err)
}

// Unwrap returns the reason.
func (e *RejectionError) Unwrap() error { return e.Err }

// ErrHeld is a sink's error for a batch that it can only apply a little later, although nothing has failed. Either a
// rebuild blocks writes while it switches readers to a new version, or the data from which the sink derives its rows is
// not ready, or a subscriber has too many waiting events.
var ErrHeld = errors.New("the batch must wait")

// Reject returns the error that Apply must return for an event that the read model cannot apply.
func Reject(e *event.Recorded, err error) error {
	return &RejectionError{Aggregate: e.Address().Log(), Stream: e.Key(), Offset: e.Offset, Err: err}
}

// Follows reports whether an event is the next one after the stored version. It returns false if the event has already
// been applied. A gap causes event.ErrCorrupt, unless the stream is in b.Gaps.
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
	// Open takes over a partition. After any error except event.ErrCorrupt, the runner calls Open again.
	Open(ctx context.Context, p Partition) (Session, error)
}

// JointSink is a Sink that can store the batches of several partitions in one step.
type JointSink interface {
	Sink
	// ApplyAll is like Session.Apply, but stores either all steps or none. It applies their events in the order of
	// Merge.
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
	// DeadLetters returns the partition's dead letters, in offset order.
	DeadLetters(ctx context.Context) ([]DeadLetter, error)
	// Apply stores the batch. Apply need not wait for the disk, so a crash of the store may undo the batch together
	// with its checkpoint. The exception is a batch in which From equals To and CompareOnly is false: it makes itself
	// and all earlier batches durable.
	//
	// After an error, either nothing has been stored, or a repetition corrects the partial result. The error is one of
	// the following:
	//
	//   - A *RejectionError. The runner dead-letters that stream and retries the rest of the batch. Several rejections
	//     should be combined with errors.Join, which saves an attempt for each.
	//   - wire.ErrFenced. Another process owns the partition, so the runner opens it again.
	//   - ErrHeld or event.ErrUnavailable. The runner retries the batch, and never skips it.
	Apply(ctx context.Context, b *Batch) error
	// Close gives up the partition. No batch is applied after it.
	Close() error
}
