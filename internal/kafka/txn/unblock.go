package txn

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Unblock ends transactions that departed owners left open in a partition, by initialising their transactional IDs
// instead of waiting for the timeout. It also ends those that hang. Only the partition's new owner may call it, after
// StableOffset: the group's generation has then moved on, so no former owner can commit its open transaction. Only
// transactional IDs with the prefix are touched.
func (h Hanging) Unblock(ctx context.Context, topic string, partition int32) error {
	adm := kadm.NewClient(h.Admin)
	in := kadm.TopicsSet{}
	in.Add(topic, partition)
	open, ours, err := h.listOpen(ctx, adm, in, []string{"Ongoing"})
	if err != nil || len(open) == 0 {
		return err
	}

	for _, txn := range ours {
		h.Log.Warn("ending a departed owner's open transaction",
			"transactionalId", txn.TxnID, "topic", topic, "partition", partition)
		if err := h.fence(ctx, txn.TxnID); err != nil && !kerr.IsRetriable(err) {
			return fmt.Errorf("end the transaction of %s: %w", txn.TxnID, err)
		}
	}

	return h.End(ctx, in)
}

// fence raises the epoch of a transactional ID, which aborts its open transaction.
func (h Hanging) fence(ctx context.Context, id string) error {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID = kmsg.StringPtr(id)
	req.TransactionTimeoutMillis = 10_000
	resp, err := req.RequestWith(ctx, h.Admin)
	if err != nil {
		return err
	}

	return kerr.ErrorForCode(resp.ErrorCode)
}
