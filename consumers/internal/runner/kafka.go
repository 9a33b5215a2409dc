package runner

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// kafka queries the brokers for topics and offsets.
type kafka struct{ adm *kadm.Client }

// unavailable returns the error for a failed request to Kafka. It wraps event.ErrUnavailable.
func unavailable(operation string, err error) error {
	return fmt.Errorf("%w: %s: %w", event.ErrUnavailable, operation, err)
}

// topicID returns the ID of the partition's topic.
func (k kafka) topicID(ctx context.Context, p readmodel.Partition) ([16]byte, error) {
	topics, err := kafkaclient.Complete(k.adm.ListTopics(ctx, p.Topic))
	if err != nil {
		return [16]byte{}, unavailable("get the topic ID of "+p.Topic, err)
	}

	return topics[p.Topic].ID, nil
}

// Values for the parameter committed of ends.
const (
	readCommitted   = true
	readUncommitted = false
)

// ends returns the offset after the last record, for all partitions of the topics. If committed is true, each partition
// ends before its first open Kafka transaction (the last stable offset).
func (k kafka) ends(ctx context.Context, committed bool, topics ...string) (kadm.ListedOffsets, error) {
	list := k.adm.ListEndOffsets
	if committed {
		list = k.adm.ListCommittedOffsets
	}

	ends, err := kafkaclient.Complete(list(ctx, topics...))
	if err != nil {
		return nil, unavailable("get the end offsets of the topics", err)
	}

	return ends, nil
}

// committed returns the offset that a group has committed for a partition. Its field At is -1 if there is none.
func (k kafka) committed(ctx context.Context, group string, partition readmodel.Partition) (kadm.Offset, error) {
	offsets, err := k.adm.FetchOffsets(ctx, group)
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return kadm.Offset{}, unavailable("get the offsets of the consumer group "+group, err)
	}

	offset, ok := offsets.Lookup(partition.Topic, partition.Number)
	switch {
	case !ok:
		return kadm.Offset{At: -1}, nil
	case offset.Err != nil:
		operation := fmt.Sprintf("get the offset of %s/%d in the consumer group %s",
			partition.Topic, partition.Number, group)
		return kadm.Offset{}, unavailable(operation, offset.Err)
	}

	return offset.Offset, nil
}
