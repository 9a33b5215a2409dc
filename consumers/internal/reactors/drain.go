package reactors

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
)

// drainLimit is how many dead letters are retried in one transaction.
const drainLimit = 500

// drain carries out the operators' requests to retry or drop the dead letters of some partitions. It uses separate
// transactions, between those for polled events. It ends early when the requests must be read again, because an
// operator may drop an event during a long retry.
func (t *transactor) drain(ctx context.Context, partitions []*assignment) error {
	for _, assigned := range partitions {
		for ctx.Err() == nil {
			due := assigned.deadLetters.due(t.limit.apply(drainLimit))

			// After a seek, a dead letter waits until its event has been passed. Otherwise it would be handled twice.
			due = slices.DeleteFunc(due, func(ptr pointer) bool {
				return ptr.Offset >= assigned.next && assigned.deadLetters.isReadAgain(ptr.Offset)
			})
			if len(due) == 0 {
				break
			}

			events, err := t.reread(ctx, assigned, due)
			if err == nil && slices.ContainsFunc(due, func(ptr pointer) bool { return ptr.isReadAgain }) {
				err = t.deadCommands.update(ctx, t.reactor)
			}
			if err != nil {
				if ctx.Err() == nil {
					t.reactor.cfg.Logger.Warn("reading dead letters again failed; retrying", "error", err)
				}

				break
			}

			if err := t.retryEvents(ctx, assigned, due, events); err != nil {
				return err
			}
			if !t.committed {
				return nil // the group is rebalancing, or a record was rejected; the next call continues
			}
			if t.areRequestsDue() {
				t.isDraining = true
				return nil
			}
		}
	}

	return nil
}

// reread reads the events of the dead letters from the log, and returns them by offset. It leaves out dropped events,
// and events that the log has lost. Personal fields are decrypted. If a key is not available, reread fails, so the
// operator's request to retry the events remains.
func (t *transactor) reread(
	ctx context.Context,
	assigned *assignment,
	due []pointer,
) (map[int64]*sourceEvent, error) {
	var offsets []int64
	for _, ptr := range due {
		if !ptr.Dropped {
			offsets = append(offsets, ptr.Offset)
		}
	}

	admin := t.reactor.admin
	recs, err := partitionlog.Existing(ctx, admin, t.reactor.cfg.Client, assigned.topic, assigned.partition, offsets)
	if err != nil {
		return nil, err
	}

	events := make(map[int64]*sourceEvent, len(recs))
	var wanted []*sourceEvent
	for offset, rec := range recs {
		recorded := &sourceEvent{}
		if record.ParseEvent(rec, assigned.aggregate, &t.names, &recorded.Envelope) != nil {
			continue // the log has lost the event, and a foreign record has taken its offset
		}

		events[offset] = recorded
		if t.reactor.wants[assigned.aggregate][recorded.Type] {
			wanted = append(wanted, recorded)
		}
	}

	return events, t.reactor.decrypt(ctx, wanted...)
}

// retryEvents retries dead letters in one transaction. events contains their events, as reread returns them.
func (t *transactor) retryEvents(
	ctx context.Context,
	assigned *assignment,
	due []pointer,
	events map[int64]*sourceEvent,
) error {
	tx, err := t.begin(ctx)
	if err != nil {
		return err
	}

	changes := tx.change(assigned)
	lastOffsets := map[event.StreamKey]int64{}
	for _, ptr := range due {
		if ctx.Err() != nil { // see processBatch
			return context.Cause(ctx)
		}

		lastOffsets[ptr.Stream] = ptr.Offset
		if firstOffset, isBlocked := changes.newlyBlocked[ptr.Stream]; isBlocked {
			changes.put = append(changes.put, ptr.behind(firstOffset))
			continue
		}

		if ptr.Dropped {
			changes.remove = append(changes.remove, ptr.Offset)
			t.reactor.cfg.Logger.Warn("a dead letter was dropped by an operator",
				"aggregate", assigned.aggregate, "stream", ptr.Stream, "offset", ptr.Offset)
			continue
		}

		records, err := t.reactAgain(assigned, &ptr, events[ptr.Offset])
		if err != nil {
			changes.newlyBlocked[ptr.Stream] = ptr.Offset
			changes.put = append(changes.put, ptr.failed(err))
			t.reactor.cfg.Logger.Error("reacting to a dead letter failed again",
				"aggregate", assigned.aggregate, "stream", ptr.Stream, "offset", ptr.Offset, "error", err)
			continue
		}

		changes.remove = append(changes.remove, ptr.Offset)
		tx.send(assigned, ptr.Offset, records)
	}

	for stream, offset := range lastOffsets {
		changes.continueRetry(assigned.deadLetters, stream, offset)
	}

	// Commit the partition's offset again, so that Kafka rejects the transaction if the partition has moved. A reactor
	// always has a committed offset.
	const noOffset = -1
	return t.end(ctx, tx, tx.kafka.Recommit(ctx, assigned.topic, assigned.partition, noOffset))
}

// reactAgain reacts to a dead letter with the current code. recorded is nil if the log has lost the event.
func (t *transactor) reactAgain(assigned *assignment, ptr *pointer, recorded *sourceEvent) ([]*kgo.Record, error) {
	if recorded == nil {
		return nil, fmt.Errorf("%w: the log no longer has a record at %s/%d@%d",
			event.ErrCorrupt, assigned.topic, assigned.partition, ptr.Offset)
	}

	switch {
	case recorded.Key() != ptr.Stream || recorded.Version != ptr.version:
		return nil, fmt.Errorf("%w: %s/%d@%d is now event %s, not %s/%d: the topic was recreated",
			event.ErrCorrupt, assigned.topic, assigned.partition, ptr.Offset,
			recorded.ID(), ptr.Stream, ptr.version)
	case !t.reactor.knownTypes[assigned.aggregate][recorded.Type]:
		return nil, fmt.Errorf("%w: event %s has type %s; retry it with a release that has the type",
			event.ErrUnknownType, recorded.ID(), recorded.Type)
	case !t.reactor.wants[assigned.aggregate][recorded.Type]:
		return nil, runner.ErrNoHandler
	}

	return t.recordsFor(assigned, recorded, selection{only: ptr.commands, isReadAgain: ptr.isReadAgain})
}

// continueRetry removes the operator's mark from a stream that was retried up to lastOffset. If the stream has more
// dead letters than fit into one transaction, it sets Retry on the next dead letter. The retry then continues there,
// even after a restart. Retry is not set if the stream has failed again, so that a stream is retried once for each
// mark, and not forever.
func (c *change) continueRetry(index *deadLetterIndex, stream event.StreamKey, lastOffset int64) {
	if _, isMarked := index.marks[stream]; isMarked {
		c.unmark = append(c.unmark, stream)
	}

	_, isBlocked := c.newlyBlocked[stream]
	letters := *index.queues[stream]
	i := slices.IndexFunc(letters, func(q pointer) bool { return q.Offset > lastOffset })
	if i < 0 {
		return
	}

	for j, ptr := range letters[i:] {
		if mustRetry := !isBlocked && j == 0; ptr.Retry != mustRetry {
			ptr.Retry = mustRetry
			c.put = append(c.put, ptr)
		}
	}
}
