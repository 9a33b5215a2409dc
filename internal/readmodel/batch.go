package readmodel

import (
	"fmt"
	"sort"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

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
	// HasBacklog is set while a version is filled, if further batches follow at once. The sink may then keep the batch
	// in memory, and store it together with a later one. It must not do that with any other batch.
	HasBacklog bool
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
	// Jobs are the jobs to add (see runner.OnceSession).
	Jobs []jobs.Row
	// FirstValid is set if the batch moves the checkpoint without reading events. The jobs before that offset are then
	// removed, and so are those from To.Next on.
	FirstValid *int64

	// Records contains the records of Events, and possibly others, in offset order.
	Records []*kgo.Record
	// CorrectedTimes contains, by offset, the merge times of events whose recorded time is wrong.
	CorrectedTimes map[int64]time.Time
}

// RecordAt returns the record of one of the batch's events. The record must not be modified.
func (b *Batch) RecordAt(offset int64) *kgo.Record {
	return b.Records[sort.Search(len(b.Records), func(i int) bool { return b.Records[i].Offset >= offset })]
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
