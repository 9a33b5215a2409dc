package consumerstate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
)

// joinTimeout limits the membership with which KeepOffsets renews a group.
const joinTimeout = 30 * time.Second

// Group is a consumer group in which a consumer keeps its progress, or a copy of it.
type Group struct {
	ID string
	// IsJoined is true if the consumer's processes are members of the group. Otherwise they only commit to it.
	IsJoined bool
}

// KeepOffsets keeps Kafka from deleting the offsets of a paused consumer's group, which it does after a week by
// default (offsets.retention.minutes). It changes no offset. Errors wrap event.ErrUnavailable.
//
// In a group that has had members, that time counts from when the last member left, regardless of later commits
// (KIP-211). So KeepOffsets joins such a group, and leaves it again. In any other group, it repeats the commit.
func (t *Topic) KeepOffsets(ctx context.Context, group Group) error {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()

	admin := kadm.NewClient(t.client)
	fetched, err := admin.FetchOffsets(ctx, group.ID)
	switch {
	case err != nil, len(fetched) == 0:
	case group.IsJoined: // Kafka also deletes the offsets of topics to which no member subscribes.
		err = t.joinAndLeave(ctx, group.ID, fetched.Partitions().Topics())
	default:
		err = admin.CommitAllOffsets(ctx, group.ID, fetched.Offsets())
	}

	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return fmt.Errorf("%w: keep the offsets of the consumer group %s: %w", event.ErrUnavailable, group.ID, err)
	}

	return nil
}

func (t *Topic) joinAndLeave(ctx context.Context, group string, topics []string) error {
	joined := make(chan struct{}, 1)
	client, err := kafkaclient.New(append(slices.Clip(t.kafka),
		kgo.ConsumerGroup(group),
		kgo.ConsumeTopics(topics...),
		kgo.DisableAutoCommit(),
		kgo.AdjustFetchOffsetsFn(
			func(context.Context, map[string]map[int32]kgo.Offset) (map[string]map[int32]kgo.Offset, error) {
				return nil, nil // no record is fetched
			}),
		kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) {
			select {
			case joined <- struct{}{}:
			default:
			}
		}),
	)...)
	if err != nil {
		return err
	}
	defer client.Close()

	select {
	case <-joined:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
