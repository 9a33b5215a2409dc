package txn

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"unicode/utf16"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
)

// Hanging finds and ends transactions that hang: a partition still has them open although their coordinator has decided
// them and moved on, or never knew of them. They would stay open forever (KIP-664).
//
// This happens with Kafka 4.3. A broker that is stopped during a commit mistakes partitions without a leader for
// deleted ones, and skips their markers. Readers of committed records then stop there. Worse, the producer's next
// transaction joins the open one, and if it aborts, the committed records are aborted with it.
//
// Hanging writes the missing markers as the coordinator decided, which it reads from the transaction log. Kafka's
// authorizer, if there is one, must allow ClusterAction or Alter on the cluster, and reading __transaction_state.
type Hanging struct {
	// Admin sends the requests; Kafka are the options of clients that read the transaction log. Required.
	Admin *kgo.Client
	Kafka []kgo.Opt
	// Prefix is the prefix of our transactional IDs. Other transactions are left alone.
	Prefix string
	Log    *slog.Logger
}

// transactionLog is the topic with the coordinators' decisions, by transactional ID, and offsetsLog that with the
// offsets of groups.
const transactionLog, offsetsLog = "__transaction_state", "__consumer_offsets"

// errUndecided: the transaction log no longer contains the decision about a transaction.
var errUndecided = errors.New("the transaction log no longer shows whether it was committed")

// End ends the transactions that hang in the partitions. It does not touch those that are still running or just being
// ended. It is safe for concurrent use, because writing a marker twice changes nothing.
func (h Hanging) End(ctx context.Context, in kadm.TopicsSet) error {
	if len(in) == 0 {
		return nil
	}

	adm := kadm.NewClient(h.Admin)
	open, ours, err := h.listOpen(ctx, adm, in, nil)
	if err != nil {
		return err
	}

	for _, txn := range ours {
		described, err := adm.DescribeTransactions(ctx, txn.TxnID)
		now := described[txn.TxnID]
		if err == nil {
			err = now.Err
		}
		if err != nil {
			return fmt.Errorf("describe the transaction of %s: %w", txn.TxnID, err)
		}
		if strings.HasPrefix(now.State, "Prepare") {
			continue // its markers are being written
		}

		over := slices.DeleteFunc(slices.Clone(open), func(p kadm.DescribedProducer) bool {
			// With transactions of version 1, the epoch stays when one ends.
			return p.ProducerID != now.ProducerID || p.ProducerEpoch > now.ProducerEpoch ||
				p.ProducerEpoch == now.ProducerEpoch && !strings.HasPrefix(now.State, "Complete")
		})
		if len(over) == 0 {
			continue
		}

		// A transaction that was open before, and was then decided, has its marker by now unless it hangs.
		still, err := openProducers(ctx, adm, in)
		if err != nil {
			return err
		}

		for _, p := range over {
			if !slices.ContainsFunc(still, func(s kadm.DescribedProducer) bool { return sameTransaction(s, p) }) {
				continue
			}

			if err := h.writeMarkers(ctx, adm, txn.TxnID, p, p.ProducerEpoch == now.ProducerEpoch); err != nil {
				return fmt.Errorf("end the hanging transaction of %s at offset %d of %s/%d: %w",
					txn.TxnID, p.CurrentTxnStartOffset, p.Topic, p.Partition, err)
			}
		}
	}

	return nil
}

// listOpen returns the producers with an open transaction in the partitions, and those of our transactions that are in one
// of the states, or in any if states is empty.
func (h Hanging) listOpen(
	ctx context.Context,
	adm *kadm.Client,
	in kadm.TopicsSet,
	states []string,
) (open []kadm.DescribedProducer, ours []kadm.ListedTransaction, err error) {
	open, err = openProducers(ctx, adm, in)
	if err != nil || len(open) == 0 {
		return nil, nil, err
	}

	var ids []int64
	for _, p := range open {
		ids = append(ids, p.ProducerID)
	}

	known, err := adm.ListTransactions(ctx, ids, states)
	if err != nil {
		return nil, nil, fmt.Errorf("list open transactions: %w", err)
	}

	ours = slices.DeleteFunc(known.Sorted(), func(txn kadm.ListedTransaction) bool {
		return !strings.HasPrefix(txn.TxnID, h.Prefix)
	})
	return open, ours, nil
}

// writeMarkers writes the markers of a transaction to all partitions that lack them. If its producer still has the same epoch,
// it is fenced first: the markers would also end a part of its next transaction.
func (h Hanging) writeMarkers(ctx context.Context, adm *kadm.Client, id string, p kadm.DescribedProducer, current bool) error {
	v, err := h.readDecision(ctx, adm, id, p)
	if err == nil && current {
		// That took long. If the producer has gone on meanwhile, fencing would abort both transactions.
		var now kadm.DescribedTransactions
		if now, err = adm.DescribeTransactions(ctx, id); err != nil || !strings.HasPrefix(now[id].State, "Complete") {
			return err
		}

		if err = h.fence(ctx, id); err == nil {
			v, err = h.readDecision(ctx, adm, id, p)
		}
	}

	if err != nil {
		return err
	}

	v.partitions.Add(p.Topic, p.Partition)
	open, err := openProducers(ctx, adm, v.partitions)
	if err != nil {
		return err
	}

	for _, o := range open {
		if o.ProducerID != p.ProducerID || o.ProducerEpoch != p.ProducerEpoch {
			continue
		}

		h.Log.Warn("ending a hanging transaction", "transactionalId", id, "commit", v.commit, "topic", o.Topic,
			"partition", o.Partition,
			"offset", o.CurrentTxnStartOffset, "producerId", o.ProducerID, "epoch", o.ProducerEpoch)
		at := kadm.TopicsSet{}
		at.Add(o.Topic, o.Partition)
		written, err := adm.WriteTxnMarkers(ctx, kadm.TxnMarkers{
			ProducerID:       o.ProducerID,
			ProducerEpoch:    o.ProducerEpoch,
			Commit:           v.commit,
			CoordinatorEpoch: max(o.CoordinatorEpoch, 0),
			Topics:           at,
		})
		if err == nil {
			err = written[o.ProducerID].Topics[o.Topic].Partitions[o.Partition].Err
		}
		if err != nil {
			return fmt.Errorf("write its marker (commit: %t) to %s/%d: %w", v.commit, o.Topic, o.Partition, err)
		}
	}

	return nil
}

// sameTransaction reports whether a and b are the same transaction in the same partition.
func sameTransaction(a, b kadm.DescribedProducer) bool {
	return a.Topic == b.Topic && a.Partition == b.Partition && a.ProducerID == b.ProducerID &&
		a.ProducerEpoch == b.ProducerEpoch &&
		a.CurrentTxnStartOffset == b.CurrentTxnStartOffset
}

// decision is a coordinator's decision, and the partitions that it is about.
type decision struct {
	commit bool
	partitions     kadm.TopicsSet
}

// readDecision reads the decision from the transaction log. Compaction removes the oldest records of an ID first. If the log
// still has a record from before the decision, but no decision, there was none, and the transaction has to be aborted.
func (h Hanging) readDecision(ctx context.Context, adm *kadm.Client, id string, p kadm.DescribedProducer) (decision, error) {
	details, err := adm.ListTopics(ctx, transactionLog)
	if err == nil {
		err = details[transactionLog].Err
	}
	if err != nil {
		return decision{}, fmt.Errorf("describe %s: %w", transactionLog, err)
	}

	s := partitionlog.Span{Topic: transactionLog, Partition: coordinatorPartition(id, len(details[transactionLog].Partitions))}
	starts, err := partitionlog.Starts(ctx, adm, s.Partition, transactionLog)
	if err != nil {
		return decision{}, err
	}

	ends, err := partitionlog.Ends(ctx, adm, s.Partition, transactionLog)
	if err != nil {
		return decision{}, err
	}

	s.From = starts[transactionLog]
	s.To = ends[transactionLog]
	var states []kmsg.TxnMetadataValue
	err = partitionlog.Read(ctx, h.Kafka, s, nil, func(r *kgo.Record) error {
		var key kmsg.TxnMetadataKey
		var value kmsg.TxnMetadataValue
		if key.ReadFrom(r.Key) == nil && key.TransactionalID == id && value.ReadFrom(r.Value) == nil {
			states = append(states, value)
		}

		return nil
	})
	if err != nil {
		return decision{}, err
	}

	return findDecision(states, p)
}

// findDecision finds the decision about the producer's transaction among the states of its ID, which are in order. With
// transactions of version 1, an epoch has many. It is then the last one about the partition, because a later one would
// have left a marker.
func findDecision(states []kmsg.TxnMetadataValue, p kadm.DescribedProducer) (decision, error) {
	whole := false
	for _, s := range slices.Backward(states) {
		if s.ProducerID != p.ProducerID {
			continue
		}

		began := s.State == kmsg.TransactionStateEmpty || s.ClientTransactionVersion >= 2
		whole = whole || (s.ProducerEpoch < p.ProducerEpoch || s.ProducerEpoch == p.ProducerEpoch && began) &&
			s.State != kmsg.TransactionStatePrepareCommit && s.State != kmsg.TransactionStatePrepareAbort
		// KIP-890: with transactions of version 2, and when a producer is fenced, the decision also raises the epoch.
		raised := int16(0)
		if s.ClientTransactionVersion >= 2 {
			raised = 1
		}

		commit := s.State == kmsg.TransactionStatePrepareCommit && s.ProducerEpoch == p.ProducerEpoch+raised
		abort := s.State == kmsg.TransactionStatePrepareAbort &&
			(s.ProducerEpoch == p.ProducerEpoch+raised || s.ProducerEpoch == p.ProducerEpoch+1)
		if !commit && !abort {
			continue
		}

		in := kadm.TopicsSet{}
		for _, t := range s.Topics {
			in.Add(t.Topic, t.Partitions...)
		}

		if in.Lookup(p.Topic, p.Partition) {
			return decision{commit, in}, nil
		}
	}

	if !whole {
		return decision{}, fmt.Errorf("%w; an administrator can end it with kafka-transactions.sh", errUndecided)
	}

	return decision{partitions: kadm.TopicsSet{}}, nil
}

// openProducers returns the producers that have an open transaction in the partitions.
func openProducers(ctx context.Context, adm *kadm.Client, in kadm.TopicsSet) ([]kadm.DescribedProducer, error) {
	described, err := adm.DescribeProducers(ctx, in)
	if err != nil {
		return nil, fmt.Errorf("describe producers: %w", err)
	}

	for _, t := range described {
		for _, p := range t.Partitions {
			if p.Err != nil && !errors.Is(p.Err, kerr.UnknownTopicOrPartition) {
				return nil, fmt.Errorf("describe the producers of %s/%d: %w", p.Topic, p.Partition, p.Err)
			}
		}
	}

	return slices.DeleteFunc(described.SortedProducers(), func(p kadm.DescribedProducer) bool {
		return p.CurrentTxnStartOffset < 0
	}), nil
}

// OffsetsOf returns the partition of __consumer_offsets that has a group's offsets; none if the topic does not exist
// yet, or this user may not read it.
func OffsetsOf(ctx context.Context, adm *kadm.Client, group string) (kadm.TopicsSet, error) {
	details, err := adm.ListTopics(ctx, offsetsLog)
	if err == nil {
		err = details[offsetsLog].Err
	}

	in := kadm.TopicsSet{}
	switch {
	case errors.Is(err, kerr.UnknownTopicOrPartition), errors.Is(err, kerr.TopicAuthorizationFailed):
	case err != nil:
		return nil, fmt.Errorf("describe %s: %w", offsetsLog, err)
	default:
		in.Add(offsetsLog, coordinatorPartition(group, len(details[offsetsLog].Partitions)))
		if _, err := openProducers(ctx, adm, in); errors.Is(err, kerr.TopicAuthorizationFailed) {
			clear(in)
		}
	}

	return in, nil
}

// coordinatorPartition returns the partition of an internal topic that a group or a transactional ID belongs to: the absolute
// value of Java's String.hashCode, modulo the number of partitions (org.apache.kafka.common.utils.Utils.abs).
func coordinatorPartition(name string, partitions int) int32 {
	var hash int32
	for _, unit := range utf16.Encode([]rune(name)) {
		hash = 31*hash + int32(unit)
	}

	if partitions < 1 || hash == -1<<31 {
		return 0
	}

	return max(hash, -hash) % int32(partitions)
}
