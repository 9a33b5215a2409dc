package txn

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/event"
)

// Fence makes sure that only the current owner of a partition can commit a transaction.
//
// Kafka checks the ownership only if a transaction commits offsets (KIP-447). A session commits only the offsets of
// records that it has polled. So a transaction without polled records needs Fence.Commit to get that check.
type Fence struct {
	// Session is the client that runs the transaction. Admin is any other client.
	Session, Admin         *kgo.Client
	Group, TransactionalID string
	// Late is the hook of the Session client. After the client's first write, the hook shows which version of the
	// transaction protocol is in use.
	Late *Late
}

// Commit commits the partition's current offset again, as part of the open transaction. As a result, only a member of
// the group's current generation can commit the transaction, and a later owner of the partition waits until it has
// ended.
//
// Errors wrap event.ErrFenced if the client must rejoin the group, which it does automatically. Other errors wrap
// event.ErrUnavailable.
func (f Fence) Commit(ctx context.Context, topic string, partition int32, offset int64) error {
	fail := func(err error) error {
		category := event.ErrUnavailable
		groupChanged := errors.Is(err, kerr.IllegalGeneration) || errors.Is(err, kerr.UnknownMemberID) ||
			errors.Is(err, kerr.RebalanceInProgress)
		if kerr.IsRetriable(err) || groupChanged {
			category = event.ErrFenced
		}

		return fmt.Errorf("%w: commit the offset of %s/%d again: %w", category, topic, partition, err)
	}
	leaderEpoch := int32(-1) // unknown
	if committed, ok := f.Session.CommittedOffsets()[topic][partition]; ok && committed.Offset == offset {
		leaderEpoch = committed.Epoch
	}

	topics, err := kadm.NewClient(f.Admin).ListTopics(ctx, topic)
	if err != nil {
		return fail(err)
	}

	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID = f.TransactionalID
	req.Group = f.Group
	if req.ProducerID, req.ProducerEpoch, err = f.Session.ProducerID(ctx); err != nil {
		return fail(err)
	}

	if f.Late.usesVersion1.Load() {
		if err := f.addOffsetsToTransaction(ctx, req.ProducerID, req.ProducerEpoch); err != nil {
			return fail(err)
		}
	}

	req.MemberID, req.Generation = f.Session.GroupMetadata()
	reqPartition := kmsg.NewTxnOffsetCommitRequestTopicPartition()
	reqPartition.Partition = partition
	reqPartition.Offset = offset
	reqPartition.LeaderEpoch = leaderEpoch
	reqTopic := kmsg.NewTxnOffsetCommitRequestTopic()
	reqTopic.Topic = topic
	reqTopic.TopicID = topics[topic].ID
	reqTopic.Partitions = append(reqTopic.Partitions, reqPartition)
	req.Topics = append(req.Topics, reqTopic)
	resp, err := req.RequestWith(ctx, f.Session)
	if err != nil {
		return fail(err)
	}

	for _, respTopic := range resp.Topics {
		for _, respPartition := range respTopic.Partitions {
			if err := kerr.ErrorForCode(respPartition.ErrorCode); err != nil {
				return fail(err)
			}
		}
	}

	return nil
}

// addOffsetsToTransaction adds the group's offsets to the open transaction. Only version 1 of the transaction protocol
// needs this request.
func (f Fence) addOffsetsToTransaction(ctx context.Context, producerID int64, producerEpoch int16) error {
	req := kmsg.NewPtrAddOffsetsToTxnRequest()
	req.TransactionalID = f.TransactionalID
	req.Group = f.Group
	req.ProducerID = producerID
	req.ProducerEpoch = producerEpoch
	resp, err := req.RequestWith(ctx, f.Session)
	if err != nil {
		return err
	}

	return kerr.ErrorForCode(resp.ErrorCode)
}
