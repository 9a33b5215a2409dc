package harness

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// AwaitSnapshots waits until the given number of partitions of orders have completed a snapshot round. It returns early
// if checkRunning returns an error, because the processor has then ended.
func (s *System) AwaitSnapshots(
	ctx context.Context,
	t testing.TB,
	partitions int,
	checkRunning func(context.Context) error,
) error {
	t.Helper()
	client := s.Kafka(t, kgo.ConsumeTopics(s.Topic("order.snapshots")), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer client.Close()
	completed := map[int32]bool{}
	for len(completed) < partitions {
		fetches := client.PollFetches(ctx)
		if err := errors.Join(fetches.Err(), checkRunning(ctx)); err != nil {
			return fmt.Errorf("%d of %d partitions have snapshots: %w", len(completed), partitions, err)
		}

		fetches.EachRecord(func(r *kgo.Record) {
			if string(r.Key) == "!checkpoint" && r.Value != nil { // the value is null when a snapshot round begins
				completed[r.Partition] = true
			}
		})
	}

	return nil
}
