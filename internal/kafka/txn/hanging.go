package txn

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"
	"unicode/utf16"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
)

// Hanging finds and ends hanging transactions. A transaction hangs if it is still open in a partition although its
// coordinator has completed it or has no record of it. Such a transaction would stay open forever (KIP-664).
//
// This happens with Kafka 4.3. A broker that is stopped during a commit treats partitions without a leader as deleted,
// and skips their markers. (A marker is the control record that commits or aborts a transaction in one partition.)
// Readers of committed records then stop at the open transaction. Worse, the producer's next transaction joins the open
// transaction. If the next transaction aborts, the committed records are aborted with it.
//
// Hanging reads the coordinator's decision from the transaction log, and writes the missing markers. An abort, which
// KIP-664 offers to administrators, would be wrong, because callers have been told that their commands were accepted.
// If Kafka has an authorizer, it must allow ClusterAction or Alter on the cluster, and reading __transaction_state.
type Hanging struct {
	// Admin sends the requests. It is required.
	Admin *kgo.Client
	// Prefix is the common prefix of the system's transactional IDs. Other transactions are ignored.
	Prefix string
	Log    *slog.Logger
}

const (
	// transactionLog is the topic that contains the coordinators' decisions, by transactional ID.
	transactionLog = "__transaction_state"
	// offsetsLog is the topic that contains the offsets of consumer groups.
	offsetsLog = "__consumer_offsets"
)

// errUndecided means that the transaction log no longer contains the decision about a transaction.
var errUndecided = errors.New("the transaction log no longer shows whether it was committed")

// End ends the transactions that hang in the partitions. It ignores transactions that are still running or are being
// completed. It is safe for concurrent use, because writing a marker twice changes nothing.
func (h Hanging) End(ctx context.Context, partitions kadm.TopicsSet) error {
	if len(partitions) == 0 {
		return nil
	}

	admin := kadm.NewClient(h.Admin)
	open, ownTransactions, err := h.listOpen(ctx, admin, partitions, nil) // in any state
	if err != nil {
		return err
	}

	for _, txn := range ownTransactions {
		current, err := describeTransaction(ctx, admin, txn.TxnID)
		if err != nil {
			return fmt.Errorf("describe the transaction of %s: %w", txn.TxnID, err)
		}
		if strings.HasPrefix(current.State, "Prepare") {
			continue // its markers are being written
		}

		completed := strings.HasPrefix(current.State, "Complete")
		// Remove the entries of other producers and of running transactions. The remaining entries are still open in
		// their partitions, although the coordinator has already ended the transaction.
		ended := slices.DeleteFunc(slices.Clone(open), func(producer kadm.DescribedProducer) bool {
			sameProducer := producer.ProducerID == current.ProducerID
			// With version 1 of the transaction protocol, the epoch does not change when a transaction ends.
			stillRunning := producer.ProducerEpoch > current.ProducerEpoch ||
				producer.ProducerEpoch == current.ProducerEpoch && !completed
			return !sameProducer || stillRunning
		})
		if len(ended) == 0 {
			continue
		}

		// The markers may have been written since the first listing, so list again. A transaction that is still open
		// now, although the coordinator has ended it, hangs.
		stillOpen, err := openProducers(ctx, admin, partitions)
		if err != nil {
			return err
		}

		for _, producer := range ended {
			if !slices.ContainsFunc(stillOpen, func(other kadm.DescribedProducer) bool {
				return sameTransaction(other, producer)
			}) {
				continue
			}

			sameEpoch := producer.ProducerEpoch == current.ProducerEpoch
			if err := h.writeMarkers(ctx, admin, txn.TxnID, producer, sameEpoch); err != nil {
				return fmt.Errorf("end the hanging transaction of %s at offset %d of %s/%d: %w",
					txn.TxnID, producer.CurrentTxnStartOffset, producer.Topic, producer.Partition, err)
			}
		}
	}

	return nil
}

// listOpen returns the producers that have an open transaction in the partitions. ownTransactions contains the
// transactions of these producers that belong to this system, and whose state is in states. An empty list of states
// matches every state.
func (h Hanging) listOpen(
	ctx context.Context,
	admin *kadm.Client,
	partitions kadm.TopicsSet,
	states []string,
) (open []kadm.DescribedProducer, ownTransactions []kadm.ListedTransaction, err error) {
	open, err = openProducers(ctx, admin, partitions)
	if err != nil || len(open) == 0 {
		return nil, nil, err
	}

	var ids []int64
	for _, p := range open {
		ids = append(ids, p.ProducerID)
	}

	known, err := admin.ListTransactions(ctx, ids, states)
	if err != nil {
		return nil, nil, fmt.Errorf("list open transactions: %w", err)
	}

	ownTransactions = slices.DeleteFunc(known.Sorted(), func(txn kadm.ListedTransaction) bool {
		return !strings.HasPrefix(txn.TxnID, h.Prefix)
	})
	return open, ownTransactions, nil
}

// describeTransaction returns the coordinator's current state of a transactional ID.
func describeTransaction(ctx context.Context, admin *kadm.Client, id string) (kadm.DescribedTransaction, error) {
	described, err := admin.DescribeTransactions(ctx, id)
	if err != nil {
		return kadm.DescribedTransaction{}, err
	}

	return described[id], described[id].Err
}

// writeMarkers writes the markers of a transaction to all partitions that lack them. If the producer still has the same
// epoch, writeMarkers first raises the epoch (see fence). Otherwise the markers would also end a part of the producer's
// next transaction.
func (h Hanging) writeMarkers(
	ctx context.Context,
	admin *kadm.Client,
	transactionalID string,
	producer kadm.DescribedProducer,
	sameEpoch bool,
) error {
	// Check before fencing, because the ID's owner could no longer repeat the decision afterwards (see repeat.go).
	if err := kafkaclient.Require(ctx, h.Admin, kmsg.WriteTxnMarkers); err != nil {
		return err
	}

	decided, err := h.readDecision(ctx, admin, transactionalID, producer)
	if err != nil {
		return err
	}

	if sameEpoch {
		// Reading the log takes time. If the producer has begun another transaction meanwhile, fencing would abort
		// both transactions.
		described, err := admin.DescribeTransactions(ctx, transactionalID)
		if err != nil {
			return err
		}
		if !strings.HasPrefix(described[transactionalID].State, "Complete") {
			return nil
		}

		if err := h.fence(ctx, transactionalID); err != nil {
			return err
		}

		decided, err = h.readDecision(ctx, admin, transactionalID, producer)
		if err != nil {
			return err
		}
	}

	// A transaction that was never decided has no known partitions, so add the partition in which it hangs.
	decided.partitions.Add(producer.Topic, producer.Partition)
	open, err := openProducers(ctx, admin, decided.partitions)
	if err != nil {
		return err
	}

	for _, unmarked := range open {
		if unmarked.ProducerID != producer.ProducerID || unmarked.ProducerEpoch != producer.ProducerEpoch {
			continue
		}

		h.Log.Warn("ending a hanging transaction", "transactionalId", transactionalID, "commit", decided.commit,
			"topic", unmarked.Topic,
			"partition", unmarked.Partition,
			"offset", unmarked.CurrentTxnStartOffset, "producerId", unmarked.ProducerID,
			"epoch", unmarked.ProducerEpoch)
		target := kadm.TopicsSet{}
		target.Add(unmarked.Topic, unmarked.Partition)
		written, err := admin.WriteTxnMarkers(ctx, kadm.TxnMarkers{
			ProducerID:       unmarked.ProducerID,
			ProducerEpoch:    unmarked.ProducerEpoch,
			Commit:           decided.commit,
			CoordinatorEpoch: max(unmarked.CoordinatorEpoch, 0),
			Topics:           target,
		})
		if err == nil {
			err = written[unmarked.ProducerID].Topics[unmarked.Topic].Partitions[unmarked.Partition].Err
		}

		if err != nil {
			return fmt.Errorf("write its marker (commit: %t) to %s/%d: %w",
				decided.commit, unmarked.Topic, unmarked.Partition, err)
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

// decision is a coordinator's decision to commit or abort a transaction, with the partitions of that transaction.
type decision struct {
	commit     bool
	partitions kadm.TopicsSet
}

// readDecision reads the coordinator's decision from the transaction log. Compaction removes the oldest records of an
// ID first. So if a record from before the transaction's end still exists, the decision cannot have been removed. If
// there is no decision in that case, the transaction was never decided and must be aborted.
func (h Hanging) readDecision(
	ctx context.Context,
	admin *kadm.Client,
	transactionalID string,
	producer kadm.DescribedProducer,
) (decision, error) {
	partitions, err := countPartitions(ctx, admin, transactionLog)
	if err != nil {
		return decision{}, fmt.Errorf("describe %s: %w", transactionLog, err)
	}

	span, err := partitionlog.Whole(ctx, admin, transactionLog, coordinatorPartition(transactionalID, partitions))
	if err != nil {
		return decision{}, err
	}

	var states []kmsg.TxnMetadataValue
	err = partitionlog.Read(ctx, h.Admin, span, nil, func(r *kgo.Record) error {
		var key kmsg.TxnMetadataKey
		var value kmsg.TxnMetadataValue
		if key.ReadFrom(r.Key) == nil && key.TransactionalID == transactionalID && value.ReadFrom(r.Value) == nil {
			states = append(states, value)
		}

		return nil
	})
	if err != nil {
		return decision{}, err
	}

	return findDecision(states, producer)
}

// findDecision finds the decision about the producer's transaction among the states of its transactional ID, which are
// ordered from old to new. With version 1 of the transaction protocol, one epoch has many transactions. The last
// decision about the partition then applies, because any later decision would have left a marker.
func findDecision(states []kmsg.TxnMetadataValue, producer kadm.DescribedProducer) (decision, error) {
	// historyComplete is set if the log contains a state from before the decision, so compaction cannot have removed
	// the decision.
	historyComplete := false
	for _, state := range slices.Backward(states) {
		if state.ProducerID != producer.ProducerID {
			continue
		}

		// With version 2 of the protocol, each transaction has a new epoch. With version 1, an epoch starts with the
		// empty state.
		epochStartsHere := state.State == kmsg.TransactionStateEmpty || state.ClientTransactionVersion >= 2
		precedesDecision := state.ProducerEpoch < producer.ProducerEpoch ||
			state.ProducerEpoch == producer.ProducerEpoch && epochStartsHere
		isDecision := state.State == kmsg.TransactionStatePrepareCommit ||
			state.State == kmsg.TransactionStatePrepareAbort
		if precedesDecision && !isDecision {
			historyComplete = true
		}

		// With version 2 of the protocol (KIP-890), every decision raises the epoch by 1. With either version, an abort
		// that fences the producer also raises the epoch by 1.
		epochIncrease := int16(0)
		if state.ClientTransactionVersion >= 2 {
			epochIncrease = 1
		}

		commit := state.State == kmsg.TransactionStatePrepareCommit &&
			state.ProducerEpoch == producer.ProducerEpoch+epochIncrease
		abort := state.State == kmsg.TransactionStatePrepareAbort &&
			(state.ProducerEpoch == producer.ProducerEpoch+epochIncrease ||
				state.ProducerEpoch == producer.ProducerEpoch+1)
		if !commit && !abort {
			continue
		}

		decidedPartitions := kadm.TopicsSet{}
		for _, t := range state.Topics {
			decidedPartitions.Add(t.Topic, t.Partitions...)
		}

		if decidedPartitions.Lookup(producer.Topic, producer.Partition) {
			return decision{commit: commit, partitions: decidedPartitions}, nil
		}
	}

	if !historyComplete {
		return decision{}, fmt.Errorf("%w; an administrator can end it with kafka-transactions.sh", errUndecided)
	}

	// The coordinator has never decided the transaction, so it must be aborted.
	return decision{partitions: kadm.TopicsSet{}}, nil
}

// openProducers returns the producers that have an open transaction in the partitions.
func openProducers(
	ctx context.Context,
	admin *kadm.Client,
	partitions kadm.TopicsSet,
) ([]kadm.DescribedProducer, error) {
	if len(partitions) == 0 {
		return nil, nil // the request would describe all partitions of the cluster
	}

	described, err := admin.DescribeProducers(ctx, partitions)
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

// OffsetsOf returns the partition of __consumer_offsets that contains a group's offsets. The set is empty if the topic
// does not exist yet or the Kafka user may not read it.
func OffsetsOf(ctx context.Context, admin *kadm.Client, group string) (kadm.TopicsSet, error) {
	partitions, err := countPartitions(ctx, admin, offsetsLog)
	if errors.Is(err, kerr.UnknownTopicOrPartition) || errors.Is(err, kerr.TopicAuthorizationFailed) {
		return kadm.TopicsSet{}, nil
	}
	if err != nil {
		return nil, fmt.Errorf("describe %s: %w", offsetsLog, err)
	}

	set := kadm.TopicsSet{}
	set.Add(offsetsLog, coordinatorPartition(group, partitions))
	if _, err := openProducers(ctx, admin, set); errors.Is(err, kerr.TopicAuthorizationFailed) {
		return kadm.TopicsSet{}, nil
	}

	return set, nil
}

// countPartitions returns the number of partitions of a topic.
func countPartitions(ctx context.Context, admin *kadm.Client, topic string) (int, error) {
	details, err := admin.ListTopics(ctx, topic)
	if err != nil {
		return 0, err
	}

	return len(details[topic].Partitions), details[topic].Err
}

// coordinatorPartition returns the partition of an internal topic that a group or a transactional ID belongs to: the
// absolute value of Java's String.hashCode, modulo the number of partitions (org.apache.kafka.common.utils.Utils.abs).
func coordinatorPartition(name string, partitions int) int32 {
	var hash int32
	for _, unit := range utf16.Encode([]rune(name)) {
		hash = 31*hash + int32(unit)
	}

	if partitions < 1 || hash == math.MinInt32 {
		return 0
	}

	return max(hash, -hash) % int32(partitions)
}
