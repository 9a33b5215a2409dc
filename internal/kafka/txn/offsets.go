package txn

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Input identifies a partition that a session reads.
type Input struct {
	Topic     string
	Partition int32
}

// inputsOf converts partition numbers by topic.
func inputsOf(partitions map[string][]int32) (inputs []Input) {
	for topic, numbers := range partitions {
		for _, number := range numbers {
			inputs = append(inputs, Input{topic, number})
		}
	}

	return inputs
}

// polledRange contains the offsets of the records of a partition that have been polled, but not committed. Each offset
// has the leader epoch of its record, with which Kafka detects a truncated log (KIP-320).
type polledRange struct {
	topicID [16]byte
	// start is the offset of the first record, and end is the offset after the last record.
	start, end kgo.EpochOffset
}

// polledRanges contains a polledRange for each partition that has uncommitted records.
type polledRanges map[Input]polledRange

// add extends the ranges by the records of a poll.
func (ranges polledRanges) add(fetches kgo.Fetches) {
	for _, fetch := range fetches {
		for _, topic := range fetch.Topics {
			for i := range topic.Partitions {
				ranges.extend(topic.TopicID, topic.Partitions[i].Records)
			}
		}
	}
}

// extend extends the range of a partition by consecutive records of that partition.
func (ranges polledRanges) extend(topicID [16]byte, records []*kgo.Record) {
	if len(records) == 0 {
		return
	}

	first := records[0]
	key := Input{first.Topic, first.Partition}
	polled, known := ranges[key]
	if !known {
		polled = polledRange{topicID: topicID, start: kgo.EpochOffset{Epoch: first.LeaderEpoch, Offset: first.Offset}}
	}

	last := records[len(records)-1]
	polled.end = kgo.EpochOffset{Epoch: last.LeaderEpoch, Offset: last.Offset + 1}
	ranges[key] = polled
}

// remove removes the ranges of the partitions.
func (ranges polledRanges) remove(partitions map[string][]int32) {
	for _, input := range inputsOf(partitions) {
		delete(ranges, input)
	}
}

// starts returns the start of each range, by topic and partition.
func (ranges polledRanges) starts() map[string]map[int32]kgo.EpochOffset {
	starts := map[string]map[int32]kgo.EpochOffset{}
	for key, polled := range ranges {
		if starts[key.Topic] == nil {
			starts[key.Topic] = map[int32]kgo.EpochOffset{}
		}

		starts[key.Topic][key.Partition] = polled.start
	}

	return starts
}

// ends returns the end of each range.
func (ranges polledRanges) ends() offsets {
	ends := offsets{}
	for key, polled := range ranges {
		ends.set(key, polled.topicID, polled.end)
	}

	return ends
}

// offsets contains offsets to commit, by topic name.
type offsets map[string]topicOffsets

// topicOffsets contains the offsets of one topic. The ID is zero if it is not known.
type topicOffsets struct {
	id         [16]byte
	partitions map[int32]kgo.EpochOffset
}

// metadata contains the metadata of offsets.
type metadata map[Input]string

// set sets the offset of a partition.
func (o offsets) set(key Input, topicID [16]byte, offset kgo.EpochOffset) {
	if _, known := o[key.Topic]; !known {
		o[key.Topic] = topicOffsets{id: topicID, partitions: map[int32]kgo.EpochOffset{}}
	}

	o[key.Topic].partitions[key.Partition] = offset
}

// has reports whether a partition has an offset.
func (o offsets) has(key Input) bool {
	_, ok := o[key.Topic].partitions[key.Partition]
	return ok
}

// raise sets the offset of a partition, unless the partition already has the same or a higher offset.
func (o offsets) raise(key Input, offset kgo.EpochOffset) {
	if current, ok := o[key.Topic].partitions[key.Partition]; !ok || current.Offset < offset.Offset {
		o.set(key, [16]byte{}, offset)
	}
}

// transactionalRequest returns a request that commits the offsets in a transaction. The caller must set the producer.
func (o offsets) transactionalRequest(group string, member membership, texts metadata) *kmsg.TxnOffsetCommitRequest {
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.Group = group
	req.MemberID = member.id
	req.Generation = member.generation
	for name, topic := range o {
		reqTopic := kmsg.NewTxnOffsetCommitRequestTopic()
		reqTopic.Topic = name
		reqTopic.TopicID = topic.id
		for number, offset := range topic.partitions {
			reqPartition := kmsg.NewTxnOffsetCommitRequestTopicPartition()
			reqPartition.Partition = number
			reqPartition.Offset = offset.Offset
			reqPartition.LeaderEpoch = offset.Epoch
			reqPartition.Metadata = new(texts[Input{name, number}])
			reqTopic.Partitions = append(reqTopic.Partitions, reqPartition)
		}

		req.Topics = append(req.Topics, reqTopic)
	}

	return req
}

// plainRequest returns a request that commits the offsets outside a transaction.
func (o offsets) plainRequest(group string, member membership, texts metadata) *kmsg.OffsetCommitRequest {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group = group
	req.MemberID = member.id
	req.Generation = member.generation
	for name, topic := range o {
		reqTopic := kmsg.NewOffsetCommitRequestTopic()
		reqTopic.Topic = name
		reqTopic.TopicID = topic.id
		for number, offset := range topic.partitions {
			reqPartition := kmsg.NewOffsetCommitRequestTopicPartition()
			reqPartition.Partition = number
			reqPartition.Offset = offset.Offset
			reqPartition.LeaderEpoch = offset.Epoch
			reqPartition.Metadata = new(texts[Input{name, number}])
			reqTopic.Partitions = append(reqTopic.Partitions, reqPartition)
		}

		req.Topics = append(req.Topics, reqTopic)
	}

	return req
}

// SendOffsetCommit sends a request that commits offsets outside a transaction, and returns the errors of all its
// partitions.
func SendOffsetCommit(ctx context.Context, client *kgo.Client, req *kmsg.OffsetCommitRequest) error {
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return err
	}

	var errs []error
	for _, topic := range resp.Topics {
		for _, partition := range topic.Partitions {
			errs = append(errs, kerr.ErrorForCode(partition.ErrorCode))
		}
	}

	return errors.Join(errs...)
}
