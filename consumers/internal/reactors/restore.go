package reactors

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/topology"
)

// restoreAssigned restores the dead letters of newly assigned partitions. The Kafka client calls it only after all
// pending offset commits of these partitions have ended, so no former owner can commit any more. The dead-letter topic
// is therefore complete when it has been read up to its end, including open transactions.
func (t *transactor) restoreAssigned(ctx context.Context, offsets map[string]map[int32]kgo.Offset) error {
	var all []*assignment
	reading, ctx := errgroup.WithContext(ctx)
	for topic, partitions := range offsets {
		aggregate := t.reactor.topics[topic]
		for number, offset := range partitions {
			if offset.EpochOffset().Offset < 0 {
				return fmt.Errorf("%w: %s no longer has a committed offset on %s/%d",
					event.ErrConfig, t.reactor, topic, number)
			}

			assigned := &assignment{
				topicPartition: topicPartition{topic, number},
				aggregate:      aggregate,
				next:           offset.EpochOffset().Offset,
				deadLetterPartition: topicPartition{
					topology.TopicsOf(t.reactor.cfg.Prefix, aggregate).DeadLetters,
					number,
				},
				deadLetters: newDeadLetterIndex(t.reactor.cfg.Name),
				rejected:    map[int64]error{},
			}
			all = append(all, assigned)
			reading.Go(func() error { return t.catchUp(ctx, assigned, t.unblock(assigned.deadLetterPartition)) })
		}
	}

	reading.Go(func() error { return t.markTorn(ctx, all) })
	if err := reading.Wait(); err != nil {
		return err
	}

	t.assignments.add(all)
	return nil
}

// catchUp reads the new records of the partition's dead-letter topic. If it has to wait for an open transaction, it
// calls onBlocked.
func (t *transactor) catchUp(ctx context.Context, assigned *assignment, onBlocked func(context.Context) error) error {
	span, err := t.unreadSpan(ctx, assigned)
	if err != nil {
		return err
	}

	if span.To > span.From {
		if err := partitionlog.Read(ctx, t.reactor.cfg.Admin, span, onBlocked,
			assigned.deadLetters.apply); err != nil {
			return fmt.Errorf("%s: dead letters: %w", t.reactor, err)
		}

		assigned.deadLetters.next = span.To
	}

	assigned.updateCounts()
	return nil
}

// unreadSpan returns the unread part of the partition's dead-letter topic, including open transactions.
func (t *transactor) unreadSpan(ctx context.Context, assigned *assignment) (partitionlog.Span, error) {
	source := assigned.deadLetterPartition
	end, err := partitionlog.Ends(ctx, t.reactor.admin, source.partition, source.topic)
	if err != nil {
		return partitionlog.Span{}, fmt.Errorf("%s: dead letters: %w", t.reactor, err)
	}

	span := partitionlog.Span{
		Topic:     source.topic,
		Partition: source.partition,
		From:      assigned.deadLetters.next,
		To:        end[source.topic],
	}
	if span.To < span.From {
		return span, fmt.Errorf("%w: %s: %s/%d ends at offset %d, but was read up to %d: it lost pointers "+
			"to dead letters; check the brokers first",
			event.ErrCorrupt, t.reactor, source.topic, source.partition, span.To, span.From)
	}

	return span, nil
}

// unblock returns the onBlocked function for catchUp. That function ends transactions that former members have left
// open in the partition, so that reading need not wait until they time out.
func (t *transactor) unblock(p topicPartition) func(context.Context) error {
	return func(ctx context.Context) error {
		if err := t.reactor.hanging().Unblock(ctx, p.topic, p.partition); err != nil && ctx.Err() == nil {
			t.reactor.cfg.Logger.Warn("cannot end a departed member's transaction; waiting until it times out",
				"topic", p.topic, "partition", p.partition, "error", err)
		}

		return nil
	}
}

// readRequests reads the operators' requests for the partitions that have dead letters, and returns the partitions
// whose requests are up to date. It skips a partition with an open transaction, which may belong to another reactor. A
// later call reads that partition.
func (t *transactor) readRequests(ctx context.Context) (upToDate []*assignment, _ error) {
	t.requestsReadAt = time.Now()
	for _, assigned := range t.assignments.all() {
		if len(assigned.deadLetters.queues) == 0 || assigned.isTorn {
			continue
		}

		hasUnread, isSettled, err := t.inspectUnread(ctx, assigned)
		if errors.Is(err, event.ErrCorrupt) {
			return nil, err
		}
		if err != nil && ctx.Err() == nil {
			t.reactor.cfg.Logger.Warn("reading the requests for dead letters failed; retrying", "error", err)
		}
		if !isSettled {
			continue
		}

		// The new records include those of this member. If only some of them have been applied, the index can contain
		// dead letters that were already retried. So an error must end the session.
		if hasUnread {
			if err := t.catchUp(ctx, assigned, nil); err != nil {
				return nil, err
			}
		}

		upToDate = append(upToDate, assigned)
	}

	return upToDate, nil
}

// maxSettleWait is how long an open transaction may delay a reactor that is in the middle of a retry.
const maxSettleWait = 500 * time.Millisecond

// inspectUnread reports whether the dead-letter partition has new records, and whether all of them can be read without
// waiting for an open transaction.
func (t *transactor) inspectUnread(ctx context.Context, assigned *assignment) (hasUnread, isSettled bool, err error) {
	span, err := t.unreadSpan(ctx, assigned)
	if err != nil {
		return false, false, err
	}
	if span.To == span.From {
		return false, true, nil
	}

	if !assigned.deadLetters.hasDue() {
		isSettled, err = partitionlog.Settled(ctx, t.reactor.admin, span)
		return true, isSettled, err
	}

	// A retry has begun, and would not continue in a busy partition that has an open transaction at each poll.
	ctx, cancel := context.WithTimeout(ctx, maxSettleWait)
	defer cancel()
	err = partitionlog.AwaitSettled(ctx, t.reactor.admin, span)
	return true, err == nil, err
}
