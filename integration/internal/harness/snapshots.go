package harness

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// AwaitSnapshots waits until the given number of partitions of orders have completed a snapshot round. It returns early
// if ended returns an error.
func (s *System) AwaitSnapshots(
	ctx context.Context,
	t testing.TB,
	partitions int,
	ended func(context.Context) error,
) error {
	t.Helper()
	cl := s.Kafka(t, kgo.ConsumeTopics(s.Topic("order.snapshots")), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer cl.Close()
	markers := map[int32]bool{}
	for len(markers) < partitions {
		fetches := cl.PollFetches(ctx)
		if err := errors.Join(fetches.Err(), ended(ctx)); err != nil {
			return fmt.Errorf("%d of %d partitions have snapshots: %w", len(markers), partitions, err)
		}

		fetches.EachRecord(func(r *kgo.Record) {
			if string(r.Key) == "!checkpoint" && r.Value != nil { // the value is null when a snapshot round begins
				markers[r.Partition] = true
			}
		})
	}

	return nil
}
