// Package consumerlag measures how far consumer groups are behind the log, so that a user can wait until the read
// models are up to date. Programs use positions instead.
package consumerlag

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
)

// lag is how far groups are behind.
type lag struct {
	// done and total are sums of offsets over all partitions. They include transaction markers, so a group that has
	// processed everything can be a few offsets behind.
	done, total int64
	// remaining is the lag without the partitions in which only markers are left.
	remaining int64
}

// measure returns how far all groups with members are behind. Its error wraps event.ErrUnavailable.
func measure(ctx context.Context, client *kgo.Client, groups []string) (sum lag, err error) {
	found, err := kadm.NewClient(client).Lag(ctx, groups...)
	if err != nil {
		return sum, fmt.Errorf("%w: measure lag: %w", event.ErrUnavailable, err)
	}

	for id, g := range found {
		if err := g.Error(); err != nil && g.State != "Dead" {
			return sum, fmt.Errorf("%w: measure lag of group %s: %w", event.ErrUnavailable, id, err)
		}
		if len(g.Members) == 0 {
			continue
		}

		for _, topic := range g.Lag {
			for _, p := range topic {
				if p.Err != nil || p.Lag < 0 {
					continue
				}

				sum.total += p.End.Offset
				sum.done += p.End.Offset - p.Lag
				if p.Lag <= 1 {
					continue
				}

				unread := partitionlog.Span{
					Topic:     p.Topic,
					Partition: p.Partition,
					From:      p.End.Offset - p.Lag,
					To:        p.End.Offset,
				}
				if hasRecords, err := HasRecords(ctx, client, unread); hasRecords || err != nil {
					sum.remaining += p.Lag
				}
			}
		}
	}

	return sum, nil
}

// errRecordFound ends the search of HasRecords.
var errRecordFound = errors.New("there is a record")

// HasRecords reports whether the span has any record, not only markers. Each process that writes to a partition can
// leave a marker at its end.
func HasRecords(ctx context.Context, client *kgo.Client, s partitionlog.Span) (bool, error) {
	const (
		maxMarkers = 100 // a longer span is assumed to contain records
		timeout    = time.Second
	)
	if s.To-s.From > maxMarkers {
		return true, nil
	}

	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := partitionlog.Read(ctx, client.Opts(), s, nil, func(*kgo.Record) error { return errRecordFound })
	if errors.Is(err, errRecordFound) {
		return true, nil
	}

	return false, err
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
// groups returns the IDs of the current groups. Wait continues as long as busy returns true, and passes the total
// progress to onProgress. busy and onProgress may be nil.
func Wait(
	ctx context.Context,
	client *kgo.Client,
	groups func(context.Context) ([]string, error),
	busy func() bool,
	onProgress func(done, total int64),
) error {
	var lastTotal int64
	for quiet := 0; quiet < quietPolls; {
		groupIDs, err := groups(ctx)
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
		if sum.remaining > 0 || sum.total != lastTotal || busy != nil && busy() {
			quiet = 0
			lastTotal = sum.total
		}

		if err := backoff.Sleep(ctx, pollInterval); err != nil {
			return err
		}
	}

	return nil
}
