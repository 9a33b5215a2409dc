package topology

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// In a ListOffsets request, these special timestamps select the end and the start of a partition.
const (
	latestTimestamp   = -1
	earliestTimestamp = -2
)

// listOffsets asks the leaders of partitions for the offsets at a timestamp. The partitions and the offsets are indexed
// by topic name. It fails if any partition fails.
func (t *Topology) listOffsets(
	ctx context.Context,
	partitions map[string][]int32,
	timestamp int64,
) (map[string]map[int32]int64, error) {
	offsets := map[string]map[int32]int64{}
	if len(partitions) == 0 {
		return offsets, nil
	}

	resp, err := listOffsetsRequest(partitions, timestamp).RequestWith(ctx, t.client)
	if err != nil {
		return nil, err
	}

	for _, topic := range resp.Topics {
		if offsets[topic.Topic] == nil {
			offsets[topic.Topic] = map[int32]int64{}
		}

		for _, partition := range topic.Partitions {
			if err := kerr.ErrorForCode(partition.ErrorCode); err != nil {
				return nil, fmt.Errorf("topic %s: %w", topic.Topic, err)
			}

			offsets[topic.Topic][partition.Partition] = partition.Offset
		}
	}

	return offsets, nil
}

func listOffsetsRequest(partitions map[string][]int32, timestamp int64) *kmsg.ListOffsetsRequest {
	req := kmsg.NewPtrListOffsetsRequest()
	for name, numbers := range partitions {
		topic := kmsg.NewListOffsetsRequestTopic()
		topic.Topic = name
		for _, number := range numbers {
			partition := kmsg.NewListOffsetsRequestTopicPartition()
			partition.Partition = number
			partition.Timestamp = timestamp
			topic.Partitions = append(topic.Partitions, partition)
		}

		req.Topics = append(req.Topics, topic)
	}

	return req
}
