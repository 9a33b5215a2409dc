package partitionlog

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

// Ends returns the end offset of the partition in each topic, including open transactions.
func Ends(ctx context.Context, adm *kadm.Client, partition int32, topics ...string) (map[string]int64, error) {
	listed, err := adm.ListEndOffsets(ctx, topics...)
	return partitionOffsets(listed, err, partition, topics)
}

// Starts returns the first offset of the partition in each topic.
func Starts(ctx context.Context, adm *kadm.Client, partition int32, topics ...string) (map[string]int64, error) {
	listed, err := adm.ListStartOffsets(ctx, topics...)
	return partitionOffsets(listed, err, partition, topics)
}

// Since returns the offset of the first record in each topic that is not older than ms, in milliseconds since 1970.
func Since(
	ctx context.Context,
	adm *kadm.Client,
	partition int32,
	ms int64,
	topics ...string,
) (map[string]int64, error) {
	listed, err := adm.ListOffsetsAfterMilli(ctx, ms, topics...)
	return partitionOffsets(listed, err, partition, topics)
}

// Settled reports whether no transaction is open before the end of the span.
func Settled(ctx context.Context, adm *kadm.Client, s Span) (bool, error) {
	listed, err := adm.ListCommittedOffsets(ctx, s.Topic)
	stable, err := partitionOffsets(listed, err, s.Partition, []string{s.Topic})
	if err != nil {
		return false, err
	}

	return stable[s.Topic] >= s.To, nil
}

// partitionOffsets returns the offset of one partition in each topic. It ignores err if the partition is listed,
// because err may concern other partitions, such as partitions without a leader.
func partitionOffsets(
	listed kadm.ListedOffsets,
	err error,
	partition int32,
	topics []string,
) (map[string]int64, error) {
	out := make(map[string]int64, len(topics))
	for _, t := range topics {
		o, ok := listed.Lookup(t, partition)
		if !ok && err != nil {
			return nil, fmt.Errorf("%w: list offsets: %w", event.ErrUnavailable, err)
		}
		if !ok {
			return nil, fmt.Errorf("%w: list offsets: %s has no partition %d", event.ErrUnavailable, t, partition)
		}
		if o.Err != nil {
			return nil, fmt.Errorf("%w: list offsets of %s/%d: %w", event.ErrUnavailable, t, partition, o.Err)
		}

		out[t] = o.Offset
	}

	return out, nil
}

// StableOffset returns the group's committed offset of a partition. Its field At is -1 if the group has no offset
// there.
//
// StableOffset waits until no transaction that commits an offset of the partition is pending (KIP-447). While it waits,
// it calls onStuck after half a second and then every second. onStuck must not be nil. It can end the transaction of a
// former owner of the partition.
func StableOffset(
	ctx context.Context,
	adm *kadm.Client,
	group, topic string,
	partition int32,
	onStuck func(context.Context) error,
) (kadm.Offset, error) {
	fail := func(err error) (kadm.Offset, error) {
		return kadm.Offset{}, fmt.Errorf("%w: committed offset of group %s in %s/%d: %w",
			event.ErrUnavailable, group, topic, partition, err)
	}
	nextStuckCall := time.Now().Add(500 * time.Millisecond)
	for wait := time.Millisecond; ; wait = min(2*wait, 50*time.Millisecond) {
		// Other partitions have pending transactions all the time. Fetching the offsets of all partitions gives each
		// partition a separate error.
		resp, err := adm.FetchOffsets(kadm.RequireStable(ctx), group)
		if err == nil || errors.Is(err, kerr.GroupIDNotFound) {
			o, ok := resp.Lookup(topic, partition)
			switch {
			case !ok:
				return kadm.Offset{Topic: topic, Partition: partition, At: -1, LeaderEpoch: -1}, nil
			case o.Err == nil:
				return o.Offset, nil
			}

			err = o.Err
		}

		if !errors.Is(err, kerr.UnstableOffsetCommit) {
			return fail(err)
		}

		if now := time.Now(); now.After(nextStuckCall) {
			nextStuckCall = now.Add(time.Second)
			if err := onStuck(ctx); err != nil {
				return fail(err)
			}
		}

		if err := backoff.Sleep(ctx, wait); err != nil {
			return fail(err)
		}
	}
}
