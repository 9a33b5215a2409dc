package partitionlog

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
)

// Ends returns the end offset of the partition in each topic, including open transactions.
func Ends(ctx context.Context, admin *kadm.Client, partition int32, topics ...string) (map[string]int64, error) {
	listed, err := admin.ListEndOffsets(ctx, topics...)
	return OffsetsOf(listed, err, partition, topics)
}

// Starts returns the first offset of the partition in each topic.
func Starts(ctx context.Context, admin *kadm.Client, partition int32, topics ...string) (map[string]int64, error) {
	listed, err := admin.ListStartOffsets(ctx, topics...)
	return OffsetsOf(listed, err, partition, topics)
}

// Whole returns the span from the start of a partition to its end, including open transactions.
func Whole(ctx context.Context, admin *kadm.Client, topic string, partition int32) (Span, error) {
	starts, err := Starts(ctx, admin, partition, topic)
	if err != nil {
		return Span{}, err
	}

	ends, err := Ends(ctx, admin, partition, topic)
	return Span{Topic: topic, Partition: partition, From: starts[topic], To: ends[topic]}, err
}

// Since returns, for each topic, the offset of the partition's first record whose timestamp is unixMillis or later.
func Since(
	ctx context.Context,
	admin *kadm.Client,
	partition int32,
	unixMillis int64,
	topics ...string,
) (map[string]int64, error) {
	listed, err := admin.ListOffsetsAfterMilli(ctx, unixMillis, topics...)
	return OffsetsOf(listed, err, partition, topics)
}

// Bounds returns the first offset and the last stable offset of every partition of the topics. It lists all topics
// together. Errors wrap event.ErrUnavailable, and an error of one partition is an error of the call.
func Bounds(ctx context.Context, admin *kadm.Client, topics ...string) (starts, ends kadm.ListedOffsets, err error) {
	if len(topics) == 0 { // kadm would list all topics of the cluster
		return nil, nil, nil
	}

	starts, err = kafkaclient.Complete(admin.ListStartOffsets(ctx, topics...))
	if err == nil {
		ends, err = kafkaclient.Complete(admin.ListCommittedOffsets(ctx, topics...))
	}
	if err != nil {
		return nil, nil, fmt.Errorf("%w: offsets of %s: %w", event.ErrUnavailable, strings.Join(topics, ", "), err)
	}

	return starts, ends, nil
}

// Settled reports whether no transaction is open before the end of the span.
func Settled(ctx context.Context, admin *kadm.Client, span Span) (bool, error) {
	listed, err := admin.ListCommittedOffsets(ctx, span.Topic)
	stable, err := OffsetsOf(listed, err, span.Partition, []string{span.Topic})
	if err != nil {
		return false, err
	}

	return stable[span.Topic] >= span.To, nil
}

// AwaitSettled waits until Settled is true for the span, or until ctx ends.
func AwaitSettled(ctx context.Context, admin *kadm.Client, span Span) error {
	const pollInterval = 20 * time.Millisecond
	for {
		isSettled, err := Settled(ctx, admin, span)
		if err != nil || isSettled {
			return err
		}

		if err := backoff.Sleep(ctx, pollInterval); err != nil {
			return fmt.Errorf("%w: a transaction is still open in %v: %w", event.ErrUnavailable, span, err)
		}
	}
}

// OffsetsOf returns the offset of one partition in each topic. It ignores err if the partition is listed,
// because err may concern other partitions, such as partitions without a leader.
func OffsetsOf(
	listed kadm.ListedOffsets,
	err error,
	partition int32,
	topics []string,
) (map[string]int64, error) {
	offsets := make(map[string]int64, len(topics))
	for _, topic := range topics {
		offset, ok := listed.Lookup(topic, partition)
		if !ok && err != nil {
			return nil, fmt.Errorf("%w: list offsets: %w", event.ErrUnavailable, err)
		}
		if !ok {
			return nil, fmt.Errorf("%w: list offsets: %s has no partition %d", event.ErrUnavailable, topic, partition)
		}
		if offset.Err != nil {
			return nil, fmt.Errorf("%w: list offsets of %s/%d: %w", event.ErrUnavailable, topic, partition, offset.Err)
		}

		offsets[topic] = offset.Offset
	}

	return offsets, nil
}

// StableOffset returns the group's committed offset of a partition. The result's field At is -1 if the group has no
// offset there.
//
// StableOffset waits until no transaction that commits an offset of the partition is pending (KIP-447). While it waits,
// it calls onStuck after half a second and then every second. onStuck must not be nil. It can end the transaction of a
// former owner of the partition.
func StableOffset(
	ctx context.Context,
	admin *kadm.Client,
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
		// Other partitions of the group have pending transactions all the time. That does not fail this request,
		// because the response contains a separate error for each partition.
		resp, err := admin.FetchOffsets(kadm.RequireStable(ctx), group)
		if err == nil || errors.Is(err, kerr.GroupIDNotFound) {
			committed, ok := resp.Lookup(topic, partition)
			switch {
			case !ok:
				return kadm.Offset{Topic: topic, Partition: partition, At: -1, LeaderEpoch: -1}, nil
			case committed.Err == nil:
				return committed.Offset, nil
			}

			err = committed.Err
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
