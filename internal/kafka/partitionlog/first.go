package partitionlog

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/event"
)

// Unread describes the first record of a span that a reader of committed records gets or waits for.
type Unread struct {
	// Exists is false if the span has only markers and aborted records.
	Exists bool
	// Time is the timestamp of the record's batch, and ProducerID is its producer.
	Time       time.Time
	ProducerID int64
	// IsOpen is true if the record belongs to a transaction that has not ended.
	IsOpen bool
	// Skipped is the offset after the markers and aborted records at the start of the span, with the leader epoch of
	// the last one. It is zero if there are none.
	Skipped kgo.EpochOffset
}

// FirstUnread finds the first record of a span that is neither a marker nor aborted. It reads only the headers of
// batches, so its memory does not depend on what a sender has written. Errors wrap event.ErrUnavailable.
func FirstUnread(ctx context.Context, client *kgo.Client, span Span) (unread Unread, err error) {
	source := newFetcher(client, span)
	for next := span.From; next < span.To && !unread.Exists; {
		fetched := source.fetch(ctx, next)
		if err := unread.scan(fetched, source.uncommitted); err != nil {
			return Unread{}, fmt.Errorf("read %v: %w", span, err)
		}

		if source.uncommitted {
			break
		}

		source.uncommitted = fetched.next == next // an open transaction is in the way
		next = fetched.next
	}

	return unread, nil
}

// scan looks at the batches of the next response. isOpen is true if the response includes open transactions.
func (u *Unread) scan(fetched response, isOpen bool) error {
	if fetched.err != nil {
		return fetched.err
	}

	if fetched.isDamaged {
		return fmt.Errorf("%w: %w", event.ErrUnavailable, damageIn(fetched))
	}

	aborting := map[int64]bool{}
	for batches := fetched.batches; ; {
		raw, rest, err := firstBatch(batches)
		if raw == nil || err != nil {
			return err
		}

		batches = rest
		var batch kmsg.RecordBatch
		if err := batch.UnsafeReadFrom(raw); err != nil {
			return err
		}

		end := batch.FirstOffset + int64(batch.LastOffsetDelta) + 1
		for len(fetched.aborted) > 0 && fetched.aborted[0].FirstOffset < end {
			aborting[fetched.aborted[0].ProducerID] = true
			fetched.aborted = fetched.aborted[1:]
		}

		isTransactional := batch.Attributes&transactionalBit != 0
		switch {
		case batch.Attributes&controlBit != 0 && isOpen:
			return nil // it has been written since the last fetch, and the response does not say what is aborted
		case batch.Attributes&controlBit != 0:
			delete(aborting, batch.ProducerID)
		case !isTransactional || !aborting[batch.ProducerID]:
			u.Exists = true
			u.Time = time.UnixMilli(batch.MaxTimestamp)
			u.ProducerID = batch.ProducerID
			u.IsOpen = isOpen && isTransactional && batch.FirstOffset >= fetched.stable
			return nil
		}

		u.Skipped = kgo.EpochOffset{Epoch: batch.PartitionLeaderEpoch, Offset: end}
	}
}
