// Package consumerlag measures how far consumer groups are behind the log, so that a user can wait until the read
// models are up to date. A program that must read its own writes waits for a command's position instead.
package consumerlag

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
)

// lag is how far some consumer groups are behind the log, in total.
type lag struct {
	// done and total are sums of offsets over all partitions. They include the markers that Kafka writes at the end of
	// each transaction. Consumers never receive markers, so a group that has processed everything can be a few offsets
	// behind.
	done, total int64
	// remaining is the lag without the partitions in which only markers are left.
	remaining int64
}

// measure returns the total lag of the groups. It ignores groups without members. Its error wraps event.ErrUnavailable.
func measure(ctx context.Context, client *kgo.Client, groups []string) (sum lag, err error) {
	found, err := kadm.NewClient(client).Lag(ctx, groups...)
	if err != nil {
		return sum, fmt.Errorf("%w: measure lag: %w", event.ErrUnavailable, err)
	}

	for id, group := range found {
		if err := group.Error(); err != nil && group.State != "Dead" {
			return sum, fmt.Errorf("%w: measure lag of group %s: %w", event.ErrUnavailable, id, err)
		}
		if len(group.Members) == 0 {
			continue
		}

		for _, topic := range group.Lag {
			for _, partition := range topic {
				if partition.Err != nil || partition.Lag < 0 {
					continue
				}

				sum.total += partition.End.Offset
				sum.done += partition.End.Offset - partition.Lag
				// A single remaining offset is the marker of the last transaction.
				if partition.Lag <= 1 {
					continue
				}

				unread := partitionlog.Span{
					Topic:     partition.Topic,
					Partition: partition.Partition,
					From:      partition.End.Offset - partition.Lag,
					To:        partition.End.Offset,
				}
				if hasRecords, err := HasRecords(ctx, client, unread); hasRecords || err != nil {
					sum.remaining += partition.Lag
				}
			}
		}
	}

	return sum, nil
}

// HasRecords reports whether the span contains a record that is not a transaction marker. A partition can end with
// several markers, one for each process that writes to it.
func HasRecords(ctx context.Context, client *kgo.Client, span partitionlog.Span) (bool, error) {
	const (
		maxMarkers = 100 // a longer span is assumed to contain records
		timeout    = time.Second
	)
	if span.To-span.From > maxMarkers {
		return true, nil
	}

	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return partitionlog.Find(ctx, client, span, func(*kgo.Record) bool { return true })
}

const (
	// pollInterval is how often Wait measures the lag.
	pollInterval = 250 * time.Millisecond
	// quietPolls is how many measurements in a row must show no lag and no new records.
	quietPolls = 3
)

// Wait blocks until all groups with members have caught up and no new records arrive. The second condition matters
// because one group may read the records that another group writes.
//
// listGroups returns the IDs of the current groups. Wait continues as long as isBusy returns true, and passes the total
// progress to onProgress. isBusy and onProgress may be nil.
func Wait(
	ctx context.Context,
	client *kgo.Client,
	listGroups func(context.Context) ([]string, error),
	isBusy func() bool,
	onProgress func(done, total int64),
) error {
	var lastTotal int64
	for quiet := 0; quiet < quietPolls; {
		groupIDs, err := listGroups(ctx)
		if err != nil {
			return err
		}

		sum, err := measure(ctx, client, groupIDs)
		if err != nil {
			return err
		}
		if onProgress != nil {
			onProgress(sum.done, sum.total)
		}

		quiet++
		stillWorking := sum.remaining > 0 || sum.total != lastTotal || (isBusy != nil && isBusy())
		if stillWorking {
			quiet = 0
			lastTotal = sum.total
		}

		if err := backoff.Sleep(ctx, pollInterval); err != nil {
			return err
		}
	}

	return nil
}
