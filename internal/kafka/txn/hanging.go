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

	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
)

// Hanging finds and ends hanging transactions. A transaction hangs if it is still open in a partition although its
// coordinator has completed it or has no record of it. Such a transaction would stay open forever (KIP-664).
//
// This happens with Kafka 4.3. A broker that is stopped during a commit treats partitions without a leader as deleted,
// and skips their markers. Readers of committed records then stop at the open transaction. Worse, the producer's next
// transaction joins the open transaction. If the next transaction aborts, the committed records are aborted with it.
//
// Hanging reads the coordinator's decision from the transaction log, and writes the missing markers. If Kafka has an
// authorizer, it must allow ClusterAction or Alter on the cluster, and reading __transaction_state.
type Hanging struct {
	// Admin sends the requests. Kafka contains the options for clients that read the transaction log. Both are
	// required.
	Admin *kgo.Client
	Kafka []kgo.Opt
	// Prefix starts the system's transactional IDs. Other transactions are ignored.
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
		current, err := describeTransaction(ctx, adm, txn.TxnID)
		if err != nil {
			return fmt.Errorf("describe the transaction of %s: %w", txn.TxnID, err)
		}
		if strings.HasPrefix(current.State, "Prepare") {
			continue // its markers are being written
		}

		completed := strings.HasPrefix(current.State, "Complete")
		ended := slices.DeleteFunc(slices.Clone(open), func(p kadm.DescribedProducer) bool {
			sameProducer := p.ProducerID == current.ProducerID
			// With version 1 of the transaction protocol, the epoch does not change when a transaction ends.
			stillRunning := p.ProducerEpoch > current.ProducerEpoch ||
				p.ProducerEpoch == current.ProducerEpoch && !completed
			return !sameProducer || stillRunning
		})
		if len(ended) == 0 {
			continue
		}

		// A transaction that was open before, and was then decided, has its marker by now unless it hangs.
		stillOpen, err := openProducers(ctx, adm, in)
		if err != nil {
			return err
		}

		for _, p := range ended {
			if !slices.ContainsFunc(stillOpen, func(s kadm.DescribedProducer) bool { return sameTransaction(s, p) }) {
				continue
			}

			sameEpoch := p.ProducerEpoch == current.ProducerEpoch
			if err := h.writeMarkers(ctx, adm, txn.TxnID, p, sameEpoch); err != nil {
				return fmt.Errorf("end the hanging transaction of %s at offset %d of %s/%d: %w",
					txn.TxnID, p.CurrentTxnStartOffset, p.Topic, p.Partition, err)
			}
		}
	}

	return nil
}

// listOpen returns the producers that have an open transaction in the partitions. It also returns their transactions
// whose IDs start with Prefix and whose state is in states. An empty list of states matches every state.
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

// describeTransaction returns the coordinator's current state of a transactional ID.
func describeTransaction(ctx context.Context, adm *kadm.Client, id string) (kadm.DescribedTransaction, error) {
	described, err := adm.DescribeTransactions(ctx, id)
	if err != nil {
		return kadm.DescribedTransaction{}, err
	}

	return described[id], described[id].Err
}

// writeMarkers writes the markers of a transaction to all partitions that lack them. If the producer still has the
// same epoch, it is fenced first, because the markers would also end a part of its next transaction.
func (h Hanging) writeMarkers(
	ctx context.Context,
	adm *kadm.Client,
	id string,
	p kadm.DescribedProducer,
	sameEpoch bool,
) error {
	decided, err := h.readDecision(ctx, adm, id, p)
	if err != nil {
		return err
	}

	if sameEpoch {
		// Reading the log takes time. If the producer has begun another transaction meanwhile, fencing would abort
		// both transactions.
		described, err := adm.DescribeTransactions(ctx, id)
		if err != nil {
			return err
		}
		if !strings.HasPrefix(described[id].State, "Complete") {
			return nil
		}

		if err := h.fence(ctx, id); err != nil {
			return err
		}

		decided, err = h.readDecision(ctx, adm, id, p)
		if err != nil {
			return err
		}
	}

	decided.partitions.Add(p.Topic, p.Partition)
	open, err := openProducers(ctx, adm, decided.partitions)
	if err != nil {
		return err
	}

	for _, o := range open {
		if o.ProducerID != p.ProducerID || o.ProducerEpoch != p.ProducerEpoch {
			continue
		}

		h.Log.Warn("ending a hanging transaction", "transactionalId", id, "commit", decided.commit, "topic", o.Topic,
			"partition", o.Partition,
			"offset", o.CurrentTxnStartOffset, "producerId", o.ProducerID, "epoch", o.ProducerEpoch)
		at := kadm.TopicsSet{}
		at.Add(o.Topic, o.Partition)
		written, err := adm.WriteTxnMarkers(ctx, kadm.TxnMarkers{
			ProducerID:       o.ProducerID,
			ProducerEpoch:    o.ProducerEpoch,
			Commit:           decided.commit,
			CoordinatorEpoch: max(o.CoordinatorEpoch, 0),
			Topics:           at,
		})
		if err == nil {
			err = written[o.ProducerID].Topics[o.Topic].Partitions[o.Partition].Err
		}
		if err != nil {
			return fmt.Errorf("write its marker (commit: %t) to %s/%d: %w", decided.commit, o.Topic, o.Partition, err)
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
	commit     bool
	partitions kadm.TopicsSet
}

// readDecision reads the coordinator's decision from the transaction log. Compaction removes the oldest records of an
// ID first. So if the log still contains a record from before the decision but no decision, the transaction was never
// decided and must be aborted.
func (h Hanging) readDecision(
	ctx context.Context,
	adm *kadm.Client,
	id string,
	p kadm.DescribedProducer,
) (decision, error) {
	partitions, err := countPartitions(ctx, adm, transactionLog)
	if err != nil {
		return decision{}, fmt.Errorf("describe %s: %w", transactionLog, err)
	}

	s := partitionlog.Span{Topic: transactionLog, Partition: coordinatorPartition(id, partitions)}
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

// findDecision finds the decision about the producer's transaction among the states of its transactional ID, which are
// ordered from old to new. With version 1 of the transaction protocol, one epoch has many transactions. The last
// decision about the partition then applies, because any later decision would have left a marker.
func findDecision(states []kmsg.TxnMetadataValue, p kadm.DescribedProducer) (decision, error) {
	// historyComplete is set if the log contains a state from before the decision, so compaction cannot have removed
	// the decision.
	historyComplete := false
	for _, s := range slices.Backward(states) {
		if s.ProducerID != p.ProducerID {
			continue
		}

		began := s.State == kmsg.TransactionStateEmpty || s.ClientTransactionVersion >= 2
		earlier := s.ProducerEpoch < p.ProducerEpoch || s.ProducerEpoch == p.ProducerEpoch && began
		isDecision := s.State == kmsg.TransactionStatePrepareCommit || s.State == kmsg.TransactionStatePrepareAbort
		if earlier && !isDecision {
			historyComplete = true
		}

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
			return decision{commit: commit, partitions: in}, nil
		}
	}

	if !historyComplete {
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

// OffsetsOf returns the partition of __consumer_offsets that contains a group's offsets. The set is empty if the topic
// does not exist yet or the Kafka user may not read it.
func OffsetsOf(ctx context.Context, adm *kadm.Client, group string) (kadm.TopicsSet, error) {
	partitions, err := countPartitions(ctx, adm, offsetsLog)
	if errors.Is(err, kerr.UnknownTopicOrPartition) || errors.Is(err, kerr.TopicAuthorizationFailed) {
		return kadm.TopicsSet{}, nil
	}
	if err != nil {
		return nil, fmt.Errorf("describe %s: %w", offsetsLog, err)
	}

	set := kadm.TopicsSet{}
	set.Add(offsetsLog, coordinatorPartition(group, partitions))
	if _, err := openProducers(ctx, adm, set); errors.Is(err, kerr.TopicAuthorizationFailed) {
		return kadm.TopicsSet{}, nil
	}

	return set, nil
}

// countPartitions returns the number of partitions of a topic.
func countPartitions(ctx context.Context, adm *kadm.Client, topic string) (int, error) {
	details, err := adm.ListTopics(ctx, topic)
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
