// Package consumerlag measures how far consumer groups are behind the log, for people who wait for the read models.
// Programs use positions instead.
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
	// done and total are the sums of offsets over all partitions. The markers of transactions count, so a group that
	// has processed everything can be a few offsets behind. left ignores partitions in which only markers are left.
	done, total, remaining int64
}

// measure returns how far all groups with members are behind. Its error wraps event.ErrUnavailable.
func measure(ctx context.Context, client *kgo.Client, groups []string) (all lag, err error) {
	found, err := kadm.NewClient(client).Lag(ctx, groups...)
	if err != nil {
		return all, fmt.Errorf("%w: measure lag: %w", event.ErrUnavailable, err)
	}

	for id, g := range found {
		if err := g.Error(); err != nil && g.State != "Dead" {
			return all, fmt.Errorf("%w: measure lag of group %s: %w", event.ErrUnavailable, id, err)
		}
		if len(g.Members) == 0 {
			continue
		}

		for _, topic := range g.Lag {
			for _, p := range topic {
				if p.Err != nil || p.Lag < 0 {
					continue
				}

				all.total += p.End.Offset
				all.done += p.End.Offset - p.Lag
				if p.Lag <= 1 {
					continue
				}

				if there, err := HasRecords(ctx, client, partitionlog.Span{
					Topic:     p.Topic,
					Partition: p.Partition,
					From:      p.End.Offset - p.Lag,
					To:        p.End.Offset,
				}); there || err != nil {
					all.remaining += p.Lag
				}
			}
		}
	}

	return all, nil
}

// errRecordFound ends the search of Unread.
var errRecordFound = errors.New("there is a record")

// HasRecords reports whether the span has any record, not only markers. Each process that writes to a partition can
// leave a marker at its end.
func HasRecords(ctx context.Context, client *kgo.Client, s partitionlog.Span) (bool, error) {
	const markers, patience = 100, time.Second // more offsets than that are not only markers
	if s.To-s.From > markers {
		return true, nil
	}

	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	err := partitionlog.Read(ctx, client.Opts(), s, nil, func(*kgo.Record) error { return errRecordFound })
	if errors.Is(err, errRecordFound) {
		return true, nil
	}

	return false, err
}

// pollInterval is how often Wait measures; settled is how many times in a row there must be no lag and no new records.
const (
	pollInterval = 250 * time.Millisecond
	quietPolls   = 3
)

// Wait blocks until all groups with members have caught up and no new records arrive, because what one group writes
// another may read. groups returns the IDs of the current groups. Wait goes on as long as busy returns true, and passes
// the total progress to show; both can be nil.
func Wait(
	ctx context.Context,
	client *kgo.Client,
	groups func(context.Context) ([]string, error),
	busy func() bool,
	show func(done, total int64),
) error {
	var last int64
	for calm := 0; calm < quietPolls; {
		now, err := groups(ctx)
		if err != nil {
			return err
		}

		all, err := measure(ctx, client, now)
		if err != nil {
			return err
		}
		if show != nil {
			show(all.done, all.total)
		}

		calm++
		if all.remaining > 0 || all.total != last || busy != nil && busy() {
			calm, last = 0, all.total
		}

		if err := backoff.Sleep(ctx, pollInterval); err != nil {
			return err
		}
	}

	return nil
}
