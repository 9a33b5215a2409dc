package topology

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

// leaderPollInterval is the time between two checks for new topics.
const leaderPollInterval = 50 * time.Millisecond

// awaitLeaders waits until the brokers serve the new topics, because brokers create topics asynchronously.
func (t *Topology) awaitLeaders(ctx context.Context, created []string) error {
	if len(created) == 0 {
		return nil
	}

	deadline := time.Now().Add(stallTimeout)
	for {
		err := t.checkLeaders(ctx, created)
		if err == nil {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%w: the brokers have created the topics %s but do not serve them after %v: %w",
				event.ErrUnavailable, strings.Join(created, ", "), stallTimeout, err)
		}

		if err := backoff.Sleep(ctx, leaderPollInterval); err != nil {
			return fmt.Errorf("wait for new topics: %w", err)
		}
	}
}

// checkLeaders returns an error unless every partition of the topics has a leader that serves it. The metadata is not
// enough, because it names a leader before that broker has created the partition's log.
func (t *Topology) checkLeaders(ctx context.Context, names []string) error {
	topics, err := describe(ctx, t.client, names...)
	if err != nil {
		return err
	}

	for _, name := range names {
		if found := topics[name]; found.partitions == 0 || found.leaderless > 0 {
			return fmt.Errorf("topic %s: %w", name, kerr.LeaderNotAvailable)
		}
	}

	resp, err := endOffsetsRequest(topics).RequestWith(ctx, t.client)
	if err != nil {
		return err
	}

	for _, topic := range resp.Topics {
		for _, partition := range topic.Partitions {
			if err := kerr.ErrorForCode(partition.ErrorCode); err != nil {
				return fmt.Errorf("topic %s: %w", topic.Topic, err)
			}
		}
	}

	return nil
}

// endOffsetsRequest returns a request for the ends of all partitions of the topics.
func endOffsetsRequest(topics map[string]observedTopic) *kmsg.ListOffsetsRequest {
	req := kmsg.NewPtrListOffsetsRequest()
	for name, found := range topics {
		topic := kmsg.NewListOffsetsRequestTopic()
		topic.Topic = name
		for number := range found.partitions {
			partition := kmsg.NewListOffsetsRequestTopicPartition()
			partition.Partition = number
			partition.Timestamp = latestTimestamp
			topic.Partitions = append(topic.Partitions, partition)
		}

		req.Topics = append(req.Topics, topic)
	}

	return req
}
