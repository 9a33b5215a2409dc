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

// Fence binds transactions to the ownership of a partition although nothing was polled from it. A session commits only
// the offsets of what was polled, and a transaction without offsets is not bound to the group's generation (KIP-447).
type Fence struct {
	// Session is the client of the transaction, Admin any other.
	Session, Admin         *kgo.Client
	Group, TransactionalID string
	// Late is the session's hook. It knows the version of transactions, once records have been written.
	Late *Late
}

// Commit commits the partition's current offset, which the caller knows, again as part of the open transaction. So only
// a member of the group's current generation can commit the transaction, and a later owner of the partition waits for
// its end. Errors wrap event.ErrFenced if the client has to rejoin, which it does on its own, and otherwise
// event.ErrUnavailable.
func (f Fence) Commit(ctx context.Context, topic string, partition int32, offset int64) error {
	fail := func(err error) error {
		category := event.ErrUnavailable
		if kerr.IsRetriable(err) || errors.Is(err, kerr.IllegalGeneration) || errors.Is(err, kerr.UnknownMemberID) ||
			errors.Is(err, kerr.RebalanceInProgress) {
			category = event.ErrFenced
		}

		return fmt.Errorf("%w: commit the offset of %s/%d again: %w", category, topic, partition, err)
	}
	epoch := int32(-1)
	if at, ok := f.Session.CommittedOffsets()[topic][partition]; ok && at.Offset == offset {
		epoch = at.Epoch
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
		add := kmsg.NewPtrAddOffsetsToTxnRequest()
		add.TransactionalID = f.TransactionalID
		add.Group = f.Group
		add.ProducerID = req.ProducerID
		add.ProducerEpoch = req.ProducerEpoch
		added, err := add.RequestWith(ctx, f.Session)
		if err == nil {
			err = kerr.ErrorForCode(added.ErrorCode)
		}
		if err != nil {
			return fail(err)
		}
	}

	req.MemberID, req.Generation = f.Session.GroupMetadata()
	rp := kmsg.NewTxnOffsetCommitRequestTopicPartition()
	rp.Partition = partition
	rp.Offset = offset
	rp.LeaderEpoch = epoch
	rt := kmsg.NewTxnOffsetCommitRequestTopic()
	rt.Topic, rt.TopicID = topic, topics[topic].ID
	rt.Partitions = append(rt.Partitions, rp)
	req.Topics = append(req.Topics, rt)
	resp, err := req.RequestWith(ctx, f.Session)
	if err != nil {
		return fail(err)
	}

	for _, rt := range resp.Topics {
		for _, rp := range rt.Partitions {
			if err := kerr.ErrorForCode(rp.ErrorCode); err != nil {
				return fail(err)
			}
		}
	}

	return nil
}
