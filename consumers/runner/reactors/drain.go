package reactors

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/kafka/txn"
)

// drainLimit is how many parked events are retried in one transaction.
const drainLimit = 500

// drain retries the parked events that operators marked, in separate transactions between those for polled events.
func (t *transactor) drain(ctx context.Context) error {
	for _, st := range t.reactor.assignments.all() {
		for ctx.Err() == nil {
			if st.stale {
				if err := t.catchUp(ctx, st, nil); err != nil {
					return err
				}
			}

			due := st.deadLetters.due(drainLimit)
			if len(due) == 0 {
				break
			}

			recs, err := t.reread(ctx, st, due)
			if err != nil && !errors.Is(err, event.ErrCorrupt) {
				if ctx.Err() == nil {
					t.reactor.cfg.Logger.Warn("reading parked events again failed; retrying", "error", err)
				}

				break
			}

			if err := t.retryEvents(ctx, st, due, recs, err); err != nil {
				return err
			}
			if !t.committed {
				return nil // the group is rebalancing; the next call uses the new assignment
			}
		}
	}

	return nil
}

// reread reads the events that are to be retried.
func (t *transactor) reread(ctx context.Context, st *assignment, due []pointer) (map[int64]*kgo.Record, error) {
	var offsets []int64
	for _, ptr := range due {
		if !ptr.Dropped {
			offsets = append(offsets, ptr.Offset)
		}
	}

	recs, err := partitionlog.At(ctx, t.reactor.cfg.Client, st.topic, st.partition, offsets)
	out := map[int64]*kgo.Record{}
	for _, rec := range recs {
		out[rec.Offset] = rec
	}

	return out, err
}

// retryEvents retries parked events in one transaction. lost is not nil if the log no longer has all of them.
func (t *transactor) retryEvents(
	ctx context.Context,
	st *assignment,
	due []pointer,
	recs map[int64]*kgo.Record,
	lost error,
) error {
	if err := t.gate.Begin(ctx, t.session); err != nil {
		return fmt.Errorf("%w: begin a transaction: %w", event.ErrUnavailable, err)
	}

	s := newTransaction()
	c := s.change(st)
	last := map[event.StreamKey]int64{}
	for _, ptr := range due {
		last[ptr.Stream] = ptr.Offset
		if first, fresh := c.newlyBlocked[ptr.Stream]; fresh {
			again := blockedPointer(ptr.Stream, ptr.Offset, ptr.version, first)
			again.Attempts = ptr.Attempts
			again.DeadLetteredAt = ptr.DeadLetteredAt
			again.commandIDs = ptr.commandIDs
			c.put = append(c.put, again)
			continue
		}

		if ptr.Dropped {
			c.remove = append(c.remove, ptr.Offset)
			t.reactor.cfg.Logger.Warn("a parked event was dropped by an operator",
				"aggregate", st.aggregate, "stream", ptr.Stream, "offset", ptr.Offset)
			continue
		}

		cmds, err := t.reactAgain(st, &ptr, recs[ptr.Offset], lost)
		if err != nil {
			c.newlyBlocked[ptr.Stream] = ptr.Offset
			refusal := failedPointer(ptr.Stream, ptr.Offset, ptr.version, err, ptr.Attempts+1)
			refusal.DeadLetteredAt = ptr.DeadLetteredAt
			refusal.commandIDs = ptr.commandIDs
			c.put = append(c.put, refusal)
			t.reactor.cfg.Logger.Error("reacting to a parked event failed again",
				"aggregate", st.aggregate, "stream", ptr.Stream, "offset", ptr.Offset, "error", err)
			continue
		}

		c.remove = append(c.remove, ptr.Offset)
		t.send(s, cmds)
	}

	for stream, offset := range last {
		c.continueRetry(st.deadLetters, stream, offset)
	}

	err := t.flush(ctx, s)
	if err == nil {
		// Finish the transaction even if ctx ends. After the timeout, the broker aborts it.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), transactionTimeout)
		defer cancel()
		f := txn.Fence{
			Session:         t.session.Client(),
			Admin:           t.admin,
			Group:           t.reactor.group,
			TransactionalID: t.reactor.transactionalID(),
			Late:            &t.gate.Late,
		}
		if at, ok := t.session.Client().CommittedOffsets()[st.topic][st.partition]; ok {
			err = f.Commit(ctx, st.topic, st.partition, at.Offset)
		} else {
			err = fmt.Errorf("%w: %s/%d is no longer assigned", event.ErrFenced, st.topic, st.partition)
		}
	}

	return t.end(ctx, s, err)
}

// reactAgain reacts to a parked event with the current code. If its type is no longer wanted, it causes nothing.
func (t *transactor) reactAgain(st *assignment, ptr *pointer, rec *kgo.Record, lost error) ([]*kgo.Record, error) {
	if lost != nil {
		return nil, lost
	}

	var e event.Recorded
	err := record.ParseEvent(rec, st.aggregate, &t.names, &e.Envelope)
	switch {
	case err != nil:
		return nil, err
	case e.Key() != ptr.Stream || e.Version != ptr.version:
		return nil, fmt.Errorf("%w: %s/%d@%d is now event %s, not %s/%d: the topic was recreated",
			event.ErrCorrupt, st.topic, st.partition, ptr.Offset,
			e.ID(), ptr.Stream, ptr.version)
	case !t.reactor.wants[st.aggregate][e.Type]:
		return nil, nil
	}

	return t.commandRecords(&e, ptr.commandIDs)
}

// continueRetry removes the operator's mark from a stream that was retried up to an offset. If the stream has more
// parked events than fit into one transaction, the next one is marked, so that the retry continues there, even after a
// restart. If the stream was parked again, it is not, so that a stream is retried once per mark and not forever.
func (c *change) continueRetry(p *deadLetterIndex, stream event.StreamKey, tried int64) {
	if _, marked := p.marks[stream]; marked {
		c.unmark = append(c.unmark, stream)
	}

	_, fresh := c.newlyBlocked[stream]
	rest := *p.queues[stream]
	i := slices.IndexFunc(rest, func(q pointer) bool { return q.Offset > tried })
	if i < 0 {
		return
	}

	for j, ptr := range rest[i:] {
		if want := !fresh && j == 0; ptr.Retry != want {
			ptr.Retry = want
			c.put = append(c.put, ptr)
		}
	}
}
