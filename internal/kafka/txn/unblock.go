package txn

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Unblock ends the transactions that former owners left open in a partition. Instead of waiting for the transaction
// timeout, it initializes their transactional IDs again, which aborts the transactions. It also ends hanging
// transactions (see Hanging). It affects only transactional IDs that start with Prefix.
//
// Only the partition's new owner may call Unblock, and only after partitionlog.StableOffset. The group then has a new
// generation, so no former owner can commit its open transaction.
func (h Hanging) Unblock(ctx context.Context, topic string, partition int32) error {
	admin := kadm.NewClient(h.Admin)
	partitions := kadm.TopicsSet{}
	partitions.Add(topic, partition)
	open, ours, err := h.listOpen(ctx, admin, partitions, []string{"Ongoing"})
	if err != nil || len(open) == 0 {
		return err
	}

	for _, txn := range ours {
		current, err := describeTransaction(ctx, admin, txn.TxnID)
		if err != nil {
			return fmt.Errorf("describe the transaction of %s: %w", txn.TxnID, err)
		}

		// If the partition has an older epoch open, the ID's owner may be repeating a commit (see repeat.go). Aborting
		// that would abort the committed records.
		if !slices.ContainsFunc(open, func(producer kadm.DescribedProducer) bool {
			return producer.ProducerID == current.ProducerID && producer.ProducerEpoch == current.ProducerEpoch
		}) {
			continue
		}

		h.Log.Warn("ending a departed owner's open transaction",
			"transactionalId", txn.TxnID, "topic", topic, "partition", partition)
		if err := h.fence(ctx, txn.TxnID); err != nil && !kerr.IsRetriable(err) {
			return fmt.Errorf("end the transaction of %s: %w", txn.TxnID, err)
		}
	}

	return h.End(ctx, partitions)
}

// fence raises the epoch of a transactional ID, which aborts its open transaction.
func (h Hanging) fence(ctx context.Context, id string) error {
	const timeout = 10 * time.Second // no transaction follows, so any valid timeout will do
	successor := &producer{id: id, client: h.Admin}
	return successor.initialize(ctx, timeout)
}
