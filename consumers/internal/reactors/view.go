package reactors

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/topology"
)

// view contains the dead letters and drops of all partitions, as operators see them. It is not safe for concurrent use.
type view struct {
	reactor *Reactor
	// indexes contains the dead-lettered events and the drops of each partition (consumerinfo.PartitionOf).
	indexes map[event.Position]*deadLetterIndex
	letters *deadLetteredCommands
	created time.Time
}

func (r *Reactor) newView() *view {
	return &view{
		reactor: r,
		indexes: map[event.Position]*deadLetterIndex{},
		letters: r.newDeadLetteredCommands(),
		created: time.Now(),
	}
}

// readEvents applies the new records of the dead-letter topics to v.indexes.
func (v *view) readEvents(ctx context.Context, listEnds lister) error {
	r := v.reactor
	for log := range r.wants {
		ends, err := listEnds(r.admin, ctx, topology.TopicsOf(r.cfg.Prefix, log).DeadLetters)
		if err := cmp.Or(err, ends.Error()); err != nil {
			return fmt.Errorf("%w: %s: dead letters: %w", event.ErrUnavailable, r, err)
		}

		reading, ctx := errgroup.WithContext(ctx)
		ends.Each(func(end kadm.ListedOffset) {
			partition := event.Position{Aggregate: log, Partition: end.Partition}
			index := v.indexes[partition]
			if index == nil || index.next > end.Offset { // the topic may have been recreated
				index = newDeadLetterIndex(r.cfg.Name)
				v.indexes[partition] = index
			}

			span := partitionlog.Span{Topic: end.Topic, Partition: end.Partition, From: index.next, To: end.Offset}
			reading.Go(func() error { return partitionlog.Read(ctx, r.cfg.Admin, span, nil, index.apply) })
		})
		if err := reading.Wait(); err != nil {
			return fmt.Errorf("%s: dead letters: %w", r, err)
		}
	}

	return nil
}

// isDropped reports whether a drop forbids sending a dead-lettered command again.
func (v *view) isDropped(command record.DeadLetter) bool {
	index := v.indexes[consumerinfo.PartitionOf(command.Cause.Event)]
	return index != nil && index.dropped.coversCommand(command)
}

// viewCache keeps a view between requests, so that a plan with many batches does not read all dead letters for each.
type viewCache struct {
	// lock is a mutex that respects contexts.
	lock    *semaphore.Weighted
	current *view
}

// maxViewAge is far below the time after which compaction removes the tombstones that a view has yet to read.
const maxViewAge = 5 * time.Minute

// inspect calls use with a view of all records that are not behind an open transaction. use must not keep the view.
func (r *Reactor) inspect(ctx context.Context, use func(*view)) error {
	cache := &r.views
	if err := cache.lock.Acquire(ctx, 1); err != nil {
		return err
	}
	defer cache.lock.Release(1)

	if cache.current == nil || time.Since(cache.current.created) > maxViewAge {
		cache.current = r.newView()
	}

	// The drop of a command is written before its tombstone, so it is read afterwards.
	if err := cache.current.letters.read(ctx, (*kadm.Client).ListCommittedOffsets); err != nil {
		return err
	}

	if err := cache.current.readEvents(ctx, (*kadm.Client).ListCommittedOffsets); err != nil {
		return err
	}

	use(cache.current)
	return nil
}
