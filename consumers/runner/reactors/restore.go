package reactors

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/topology"
)

// assignment is an assigned partition of an events topic, with its dead letters. Once it has been added to assignments,
// only the session's goroutine may use it, except for the field streams.
type assignment struct {
	topicPartition
	aggregate string
	// deadLetterPartition is the partition with the pointers.
	deadLetterPartition topicPartition
	deadLetters         *deadLetterIndex
	// stale means that the dead letters must be read again, because it is not certain that the last transaction was
	// aborted.
	stale   bool
	streams atomic.Int64
}

// updateStreamCount updates the number of streams for Status.
func (s *assignment) updateStreamCount() { s.streams.Store(int64(len(s.deadLetters.queues))) }

// assignments contains the assigned partitions. It is safe for concurrent use, because the client's callbacks change
// it.
type assignments struct {
	mu sync.Mutex
	m  map[topicPartition]*assignment
}

func (s *assignments) get(p topicPartition) *assignment {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.m[p]
}

func (s *assignments) add(all []*assignment) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.m == nil {
		s.m = map[topicPartition]*assignment{}
	}

	for _, assigned := range all {
		s.m[assigned.topicPartition] = assigned
	}
}

// keep removes the partitions that are no longer assigned.
func (s *assignments) keep(assigned map[string][]int32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for p := range s.m {
		if !slices.Contains(assigned[p.topic], p.partition) {
			delete(s.m, p)
		}
	}
}

func (s *assignments) all() []*assignment {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make([]*assignment, 0, len(s.m))
	for _, assigned := range s.m {
		out = append(out, assigned)
	}

	return out
}

// deadLetteredStreams returns the number of dead-lettered streams.
func (s *assignments) deadLetteredStreams() int {
	n := int64(0)
	for _, assigned := range s.all() {
		n += assigned.streams.Load()
	}

	return int(n)
}

// restoreAssigned restores the dead letters of newly assigned partitions. Their committed offsets are stable by now, so
// no former owner can commit any more. The dead-letter topic is therefore complete when it has been read up to its end,
// including open transactions.
func (t *transactor) restoreAssigned(ctx context.Context, offsets map[string]map[int32]kgo.Offset) error {
	var all []*assignment
	reading, ctx := errgroup.WithContext(ctx)
	for topic, partitions := range offsets {
		aggregate := t.reactor.topics[topic]
		for n, o := range partitions {
			if o.EpochOffset().Offset < 0 {
				return fmt.Errorf("%w: reactor %s no longer has a committed offset on %s/%d",
					event.ErrConfig, t.reactor.cfg.Name, topic, n)
			}

			assigned := &assignment{
				topicPartition: topicPartition{topic, n},
				aggregate:      aggregate,
				deadLetterPartition: topicPartition{
					topology.TopicsOf(t.reactor.cfg.Prefix, aggregate).DeadLetters,
					n,
				},
				deadLetters: newDeadLetterIndex(t.reactor.cfg.Name),
			}
			all = append(all, assigned)
			reading.Go(func() error { return t.catchUp(ctx, assigned, t.unblock(assigned.deadLetterPartition)) })
		}
	}

	if err := reading.Wait(); err != nil {
		return err
	}

	t.reactor.assignments.add(all)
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
		if err := partitionlog.Read(ctx, t.reactor.cfg.Client, span, onBlocked,
			assigned.deadLetters.apply); err != nil {
			return fmt.Errorf("reactor %s: dead letters: %w", t.reactor.cfg.Name, err)
		}

		assigned.deadLetters.next = span.To
	}

	assigned.stale = false
	assigned.updateStreamCount()
	return nil
}

// unreadSpan returns the unread part of the partition's dead-letter topic, including open transactions.
func (t *transactor) unreadSpan(ctx context.Context, assigned *assignment) (partitionlog.Span, error) {
	p := assigned.deadLetterPartition
	end, err := partitionlog.Ends(ctx, kadm.NewClient(t.admin), p.partition, p.topic)
	if err != nil {
		return partitionlog.Span{}, fmt.Errorf("reactor %s: dead letters: %w", t.reactor.cfg.Name, err)
	}

	span := partitionlog.Span{Topic: p.topic, Partition: p.partition, From: assigned.deadLetters.next, To: end[p.topic]}
	if span.To < span.From {
		return span, fmt.Errorf("%w: reactor %s: %s/%d ends at offset %d, but was read up to %d: it lost pointers "+
			"to dead letters; check the brokers first",
			event.ErrCorrupt, t.reactor.cfg.Name, p.topic, p.partition, span.To, span.From)
	}

	return span, nil
}

// unblock ends transactions that departed members left open in the partition, instead of waiting until they time out.
func (t *transactor) unblock(p topicPartition) func(context.Context) error {
	return func(ctx context.Context) error {
		if err := t.reactor.hanging(t.admin).Unblock(ctx, p.topic, p.partition); err != nil && ctx.Err() == nil {
			t.reactor.cfg.Logger.Warn("cannot end a departed member's transaction; waiting until it times out",
				"topic", p.topic, "partition", p.partition, "error", err)
		}

		return nil
	}
}

// readMarks reads operators' marks for partitions with dead letters. If there is an open transaction, which may be
// another reactor's, it does not wait for its end, but leaves the partition to the next call.
func (t *transactor) readMarks(ctx context.Context) error {
	t.marksReadAt = time.Now()
	for _, assigned := range t.reactor.assignments.all() {
		if len(assigned.deadLetters.queues) == 0 {
			continue
		}

		err := t.catchUpIfSettled(ctx, assigned)
		if errors.Is(err, event.ErrCorrupt) {
			return err
		}
		if err != nil && ctx.Err() == nil {
			t.reactor.cfg.Logger.Warn("reading the marks of dead letters failed; retrying", "error", err)
		}
	}

	return nil
}

// catchUpIfSettled calls catchUp if the dead-letter partition has new records and no open transaction.
func (t *transactor) catchUpIfSettled(ctx context.Context, assigned *assignment) error {
	span, err := t.unreadSpan(ctx, assigned)
	if err != nil || span.To <= span.From {
		return err
	}

	settled, err := partitionlog.Settled(ctx, kadm.NewClient(t.admin), span)
	if err != nil || !settled {
		return err
	}

	return t.catchUp(ctx, assigned, nil)
}
