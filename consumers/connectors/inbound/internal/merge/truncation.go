package merge

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/foreigntopic"
)

// checkTruncation returns an error that wraps ErrOutOfRange if a new leader lacks records that have been fetched
// (KIP-320). It sends a request only after an election. The request and the following fetch both name the leader's
// epoch, so the broker rejects them if there has been another election.
func (r *Reader) checkTruncation(ctx context.Context, leader int32, partitions []*partition) error {
	topic := kmsg.NewOffsetForLeaderEpochRequestTopic()
	topic.Topic = r.topic
	for _, p := range partitions {
		if p.epoch == p.leaderEpoch || p.epoch == foreigntopic.NoEpoch || p.leaderEpoch == foreigntopic.NoEpoch {
			continue
		}
		if p.leaderEpoch < p.epoch {
			return fmt.Errorf("%w: a broker has outdated metadata of %s", event.ErrUnavailable, r.topic)
		}

		requested := kmsg.NewOffsetForLeaderEpochRequestTopicPartition()
		requested.Partition = p.number
		requested.CurrentLeaderEpoch = p.leaderEpoch
		requested.LeaderEpoch = p.epoch
		topic.Partitions = append(topic.Partitions, requested)
	}

	if len(topic.Partitions) == 0 {
		return nil
	}

	req := kmsg.NewPtrOffsetForLeaderEpochRequest()
	req.ReplicaID = -1 // a consumer
	req.Topics = []kmsg.OffsetForLeaderEpochRequestTopic{topic}
	resp, err := req.RequestWith(ctx, r.client.Broker(int(leader)))
	if err == nil && len(resp.Topics) != 1 {
		err = errors.New("the response does not contain the topic")
	}
	if err != nil {
		return fmt.Errorf("%w: check the leader epochs of %s: %w", event.ErrUnavailable, r.topic, err)
	}

	for _, result := range resp.Topics[0].Partitions {
		p := r.partitions[result.Partition]
		if err := kerr.ErrorForCode(result.ErrorCode); err != nil {
			return fmt.Errorf("%w: check the leader epoch of %s/%d: %w", event.ErrUnavailable, r.topic, p.number, err)
		}
		if 0 <= result.EndOffset && result.EndOffset < p.next {
			return fmt.Errorf("read %s/%d at offset %d: %w", r.topic, p.number, p.next, ErrOutOfRange)
		}
	}

	return nil
}
