package txn

import (
	"context"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
)

// stableOffset returns the group's offset in a partition, once no transaction that commits it is pending.
func (s *Session) stableOffset(ctx context.Context, input Input) (kadm.Offset, error) {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.Timeout)
	defer cancel()
	if committed, ok := s.askCoordinator(ctx, input); ok {
		return committed, nil
	}

	keepWaiting := func(context.Context) error { return nil } // for the markers of the previous transaction
	admin := kadm.NewClient(s.consumer)
	return partitionlog.StableOffset(ctx, admin, s.cfg.Group, input.Topic, input.Partition, keepWaiting)
}

// askCoordinator makes one attempt to read a stable offset. It sends the request directly to the group's coordinator,
// because the Kafka client would follow each response with a request for metadata.
func (s *Session) askCoordinator(ctx context.Context, input Input) (_ kadm.Offset, ok bool) {
	if s.coordinator == nil {
		found := kadm.NewClient(s.consumer).FindGroupCoordinators(ctx, s.cfg.Group)[s.cfg.Group]
		if found.Err != nil {
			return kadm.Offset{}, false
		}

		s.coordinator = s.consumer.Broker(int(found.NodeID))
	}

	group := kmsg.NewOffsetFetchRequestGroup()
	group.Group = s.cfg.Group
	group.Topics = []kmsg.OffsetFetchRequestGroupTopic{{Topic: input.Topic, Partitions: []int32{input.Partition}}}
	req := kmsg.NewPtrOffsetFetchRequest()
	req.RequireStable = true
	req.Groups = append(req.Groups, group)
	resp, err := req.RequestWith(ctx, s.coordinator)
	if err != nil || len(resp.Groups) != 1 || resp.Groups[0].ErrorCode != 0 {
		s.coordinator = nil
		return kadm.Offset{}, false
	}

	for _, topic := range resp.Groups[0].Topics {
		for _, partition := range topic.Partitions {
			if partition.ErrorCode == 0 && partition.Metadata != nil {
				return kadm.Offset{
					Topic:       input.Topic,
					Partition:   input.Partition,
					At:          partition.Offset,
					LeaderEpoch: partition.LeaderEpoch,
					Metadata:    *partition.Metadata,
				}, true
			}
		}
	}

	return kadm.Offset{}, false
}
