package reactors

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

// PartitionLag is the progress of a reactor's consumer group in one partition of an events topic.
type PartitionLag struct {
	Aggregate string
	Partition int32
	// Next is the committed offset. Lag counts the records from there to the end of the log.
	Next, Lag int64
}

// watchLag keeps Status.Partitions up to date until ctx ends. It measures all partitions of the group, not only the
// assigned ones. A reactor that keeps failing has no assigned partitions, and its lag must still be visible.
func (r *Reactor) watchLag(ctx context.Context) {
	for backoff.Sleep(ctx, r.cfg.LagInterval) == nil {
		partitions, err := r.measureLag(ctx)
		if err != nil && ctx.Err() == nil {
			r.cfg.Logger.Warn("cannot measure the reactor's lag", "error", err)
		}

		r.mu.Lock()
		r.mu.status.Partitions = partitions
		r.mu.Unlock()
	}
}

// measureLag returns the lag of every partition. In a partition in which the reactor has lost its
// position, all events count as lag, so that the alerts for lag fire.
func (r *Reactor) measureLag(ctx context.Context) ([]PartitionLag, error) {
	ctx, cancel := context.WithTimeout(ctx, transactionTimeout)
	defer cancel()

	committed, err := r.fetchOffsets(ctx)
	if err != nil {
		return nil, err
	}

	ends, err := r.admin.ListCommittedOffsets(ctx, slices.Collect(maps.Keys(r.topics))...)
	if err != nil {
		return nil, fmt.Errorf("list the ends of the log: %w", err)
	}

	var partitions []PartitionLag
	ends.Each(func(end kadm.ListedOffset) {
		if end.Err != nil {
			return
		}

		var next int64
		if hasOffset(committed, end.Topic, end.Partition) {
			next = committed[end.Topic][end.Partition].At
		}

		partitions = append(partitions, PartitionLag{
			Aggregate: r.topics[end.Topic],
			Partition: end.Partition,
			Next:      next,
			Lag:       max(0, end.Offset-next),
		})
	})
	return partitions, nil
}
