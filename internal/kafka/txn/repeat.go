package txn

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
)

// This file ends hanging transactions for a Kafka user who has only prefixed ACLs, and therefore can neither read the
// transaction log nor write markers (see Hanging).
//
// Such a user can still make the coordinator write markers. It begins an empty transaction with the same transactional
// ID in the partitions that lack a marker, and ends it with the same decision as the hanging transaction. The
// coordinator reports that decision only until the ID is initialized or used again. So only the session that owns the
// ID repeats a decision: before it initializes the ID, and after a broker was away (see outage.go).
//
// This method is weaker. It loses the decision if the process is killed during the empty transaction, and it fails if
// the producer ID rolls over at that moment.

const (
	// repeatTimeout is the timeout of the empty transaction, and how long its requests are retried. It is long because
	// the coordinator aborts the transaction afterwards, which also aborts the hanging transaction.
	repeatTimeout = time.Minute
	// repeatPause is the pause between two attempts of a request.
	repeatPause = 20 * time.Millisecond
)

// isRestricted reports whether the Kafka user lacks a permission that Hanging needs, or the brokers lack a request.
func isRestricted(ctx context.Context, cfg *Config) (bool, error) {
	if len(cfg.Topics) == 0 {
		return false, nil
	}

	// Without DescribeCluster, the permissions are unknown. Repeating decisions is safe with any permissions.
	err := kafkaclient.Require(ctx, cfg.Hanging.Admin,
		kmsg.DescribeCluster, kmsg.ListTransactions, kmsg.WriteTxnMarkers)
	if errors.Is(err, kafkaclient.ErrUnsupported) {
		return true, nil
	}
	if err != nil {
		return true, err
	}

	hasRights, err := kafkaclient.HasClusterRights(ctx, cfg.Hanging.Admin)
	if err != nil || !hasRights {
		return true, err
	}

	_, writeOnly, err := writablePartitions(ctx, cfg)
	return len(writeOnly) > 0, err
}

// isCompleted reports whether the coordinator has completed an ID's last transaction, and still reports its decision.
func isCompleted(last kadm.DescribedTransaction) bool {
	return last.State == "CompleteCommit" || last.State == "CompleteAbort"
}

// describeLast returns the state of the ID's last transaction, as soon as the coordinator is not writing its markers.
// The state is empty if the coordinator does not know the ID.
func (p *producer) describeLast(ctx context.Context) (kadm.DescribedTransaction, error) {
	for {
		last, err := describeTransaction(ctx, kadm.NewClient(p.cfg.Hanging.Admin), p.id)
		if errors.Is(err, kerr.TransactionalIDNotFound) {
			return kadm.DescribedTransaction{}, nil
		}
		if err != nil {
			return last, fmt.Errorf("describe the transaction: %w", err)
		}
		if !slices.Contains([]string{"PrepareCommit", "PrepareAbort", "PrepareEpochFence"}, last.State) {
			return last, nil
		}

		if err := backoff.Sleep(ctx, repeatPause); err != nil {
			return last, fmt.Errorf("wait for the markers of the transaction: %w", err)
		}
	}
}

// finishLast makes sure that the ID's last transaction has ended in all its partitions. An open transaction is aborted.
func (p *producer) finishLast(ctx context.Context) error {
	last, err := p.describeLast(ctx)
	if err != nil {
		return err
	}

	if last.State == "Ongoing" {
		// The coordinator begins the abort and responds with CONCURRENT_TRANSACTIONS. The Kafka client would repeat the
		// request until it succeeds, and the coordinator would then no longer report the abort.
		if err := p.cfg.Hanging.fence(ctx, p.id); err != nil && !errors.Is(err, kerr.ConcurrentTransactions) {
			return fmt.Errorf("abort the transaction: %w", err)
		}

		if last, err = p.describeLast(ctx); err != nil {
			return err
		}
	}

	if !isCompleted(last) {
		return nil
	}

	unmarked, err := p.findUnmarked(ctx, last)
	if err != nil {
		return err
	}

	// The decision is repeated even if no partition lacks a marker, because the user cannot inspect the partition with
	// the group's offsets.
	return p.repeatDecision(ctx, last.State == "CompleteCommit", unmarked)
}

// findUnmarked returns the partitions in which a completed transaction may still be open. It fails if a partition is
// offline, because the decision would be gone when that partition returns.
func (p *producer) findUnmarked(ctx context.Context, completed kadm.DescribedTransaction) (kadm.TopicsSet, error) {
	readable, writeOnly, err := writablePartitions(ctx, p.cfg)
	if err != nil {
		return nil, err
	}

	open, err := openProducers(ctx, kadm.NewClient(p.cfg.Hanging.Admin), readable)
	if err != nil {
		return nil, err
	}

	// Only a user who may read a partition can inspect it. So all other partitions get their markers again.
	unmarked := writeOnly
	for _, producer := range open {
		// A decision raises the epoch by at most 1. The decision about an older transaction is no longer known.
		if producer.ProducerID == completed.ProducerID && producer.ProducerEpoch >= completed.ProducerEpoch-1 {
			p.cfg.Hanging.Log.Warn("ending a hanging transaction by repeating its decision", "transactionalId", p.id,
				"state", completed.State, "topic", producer.Topic, "partition", producer.Partition)
			unmarked.Add(producer.Topic, producer.Partition)
		}
	}

	return unmarked, nil
}

// writablePartitions returns the partitions of Config.Topics that exist and to which the user may write, divided by
// whether the user may also read them.
func writablePartitions(ctx context.Context, cfg *Config) (readable, writeOnly kadm.TopicsSet, err error) {
	resp, err := kafkaclient.DescribeTopics(ctx, cfg.Hanging.Admin, cfg.Topics...)
	if err != nil {
		return nil, nil, fmt.Errorf("describe the topics %v: %w", cfg.Topics, err)
	}

	readable = kadm.TopicsSet{}
	writeOnly = kadm.TopicsSet{}
	for _, topic := range resp.Topics {
		err := kerr.ErrorForCode(topic.ErrorCode)
		if errors.Is(err, kerr.UnknownTopicOrPartition) || errors.Is(err, kerr.TopicAuthorizationFailed) {
			continue
		}
		if err != nil {
			return nil, nil, fmt.Errorf("describe the topic %s: %w", *topic.Topic, err)
		}
		if kafkaclient.LacksAll(topic.AuthorizedOperations, 1<<kmsg.ACLOperationWrite) {
			continue
		}

		set := readable
		if kafkaclient.LacksAll(topic.AuthorizedOperations, 1<<kmsg.ACLOperationRead) {
			set = writeOnly
		}

		for _, partition := range topic.Partitions {
			set.Add(*topic.Topic, partition.Partition)
		}
	}

	return readable, writeOnly, nil
}

// repeatDecision runs an empty transaction in the partitions and in the group's partition of the offsets topic.
func (p *producer) repeatDecision(ctx context.Context, commit bool, partitions kadm.TopicsSet) error {
	// After the first request, the coordinator no longer reports the decision. So a shutdown must not interrupt these
	// requests.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), repeatTimeout)
	defer cancel()

	// Every cluster accepts version 1 of the transaction protocol. The client chooses the version by the cluster's
	// features only for the requests that it creates itself.
	client, err := kafkaclient.New(slices.Concat(p.cfg.Kafka, []kgo.Opt{kgo.MaxVersions(kversion.V3_8_0())})...)
	if err != nil {
		return err
	}
	defer client.Close()

	empty := &producer{cfg: p.cfg, id: p.id, client: client}
	steps := []func() error{
		func() error { return empty.initialize(ctx, repeatTimeout) },
		func() error { return empty.registerOffsets(ctx) },
	}
	for _, topic := range partitions.Sorted() {
		toRegister := []kmsg.AddPartitionsToTxnRequestTopic{{Topic: topic.Topic, Partitions: topic.Partitions}}
		steps = append(steps, func() error { return empty.registerPartitions(ctx, toRegister) })
	}
	steps = append(steps, func() error { return empty.end(ctx, commit) })

	for _, step := range steps {
		if err := retryUnlessRejected(ctx, step); err != nil {
			p.cfg.Hanging.Log.Error("cannot repeat the decision of a transaction; if it hangs, it may be aborted",
				"transactionalId", p.id, "commit", commit, "partitions", partitions.Sorted(), "error", err)
			return fmt.Errorf("repeat the decision: %w", err)
		}
	}

	return nil
}

// initialize sends an InitProducerID request, and sets the producer's ID and epoch.
func (p *producer) initialize(ctx context.Context, timeout time.Duration) error {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID = &p.id
	req.TransactionTimeoutMillis = int32(timeout.Milliseconds())
	resp, err := req.RequestWith(ctx, p.client)
	if err != nil {
		return err
	}

	p.producerID = resp.ProducerID
	p.epoch = resp.ProducerEpoch
	return kerr.ErrorForCode(resp.ErrorCode)
}

// end sends an EndTxn request.
func (p *producer) end(ctx context.Context, commit bool) error {
	req := kmsg.NewPtrEndTxnRequest()
	req.TransactionalID = p.id
	req.ProducerID = p.producerID
	req.ProducerEpoch = p.epoch
	req.Commit = commit
	resp, err := req.RequestWith(ctx, p.client)
	if err != nil {
		return err
	}

	return kerr.ErrorForCode(resp.ErrorCode)
}

// retryUnlessRejected repeats a request until it succeeds, the brokers reject it for good, or ctx ends.
func retryUnlessRejected(ctx context.Context, send func() error) error {
	for {
		err := send()
		kafkaErr, isKafkaErr := errors.AsType[*kerr.Error](err)
		rejected := isKafkaErr && !kafkaErr.Retriable && kafkaErr != kerr.ConcurrentTransactions
		if err == nil || rejected {
			return err
		}

		if backoff.Sleep(ctx, repeatPause) != nil {
			return err
		}
	}
}
