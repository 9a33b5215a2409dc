package txn

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

// This file ends hanging transactions for a Kafka user who has only prefixed ACLs, and therefore can neither read the
// transaction log nor write markers (see Hanging).
//
// Such a user can still make the coordinator write markers. It begins an empty transaction with the same transactional
// ID in the partitions that lack a marker, and ends it with the same decision as the hanging transaction. The
// coordinator reports that decision only until the ID is initialized or used again. So only the session that owns the
// ID repeats a decision, and it does so before anything else after a broker was away.

// lastDecision describes the last transaction of an ID, which the coordinator has completed.
type lastDecision struct {
	commit bool
	// unmarked lists the partitions in which the transaction is still open. It never includes the partition with the
	// group's offsets, because the user cannot inspect that partition. Its marker is always written again, and so are
	// the markers in Config.WriteOnly.
	unmarked kadm.TopicsSet
}

// lacksClusterRights reports whether the Kafka user is not allowed to read the transaction log.
func lacksClusterRights(ctx context.Context, admin *kadm.Client) (bool, error) {
	_, err := countPartitions(ctx, admin, transactionLog)
	if err == nil {
		firstPartition := kadm.TopicsSet{}
		firstPartition.Add(transactionLog, 0)
		_, err = openProducers(ctx, admin, firstPartition) // needs the permission to read the topic
		return errors.Is(err, kerr.TopicAuthorizationFailed), nil
	}

	switch {
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return true, nil
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		return false, nil
	default:
		return false, fmt.Errorf("%w: describe %s: %w", event.ErrUnavailable, transactionLog, err)
	}
}

// findLastDecision returns nil if the ID has no completed transaction since it was initialized, or has an open one.
func (p *producer) findLastDecision(ctx context.Context) (*lastDecision, error) {
	admin := kadm.NewClient(p.cfg.Hanging.Admin)
	last, err := describeAfterMarkers(ctx, admin, p.id)
	if errors.Is(err, kerr.TransactionalIDNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("describe the transaction of %s: %w", p.id, err)
	}
	if last.State != "CompleteCommit" && last.State != "CompleteAbort" {
		return nil, nil
	}

	partitions, err := partitionsWithLeader(ctx, admin, p.cfg.Topics)
	if err != nil {
		return nil, err
	}

	open, err := openProducers(ctx, admin, partitions)
	if err != nil {
		return nil, err
	}

	decided := &lastDecision{commit: last.State == "CompleteCommit", unmarked: kadm.TopicsSet{}}
	for _, producer := range open {
		// A decision raises the epoch by at most 1. The decision about an older transaction is no longer known.
		if producer.ProducerID == last.ProducerID && producer.ProducerEpoch >= last.ProducerEpoch-1 {
			decided.unmarked.Add(producer.Topic, producer.Partition)
		}
	}

	return decided, nil
}

// describeAfterMarkers returns the state of a transactional ID as soon as the coordinator is not writing its markers.
func describeAfterMarkers(ctx context.Context, admin *kadm.Client, id string) (kadm.DescribedTransaction, error) {
	for {
		described, err := describeTransaction(ctx, admin, id)
		if err != nil || (described.State != "PrepareCommit" && described.State != "PrepareAbort") {
			return described, err
		}

		if err := backoff.Sleep(ctx, 10*time.Millisecond); err != nil {
			return described, fmt.Errorf("wait for its markers: %w", err)
		}
	}
}

// partitionsWithLeader returns the partitions of the topics, except those that are offline. One offline partition must
// not stop the work on all others.
func partitionsWithLeader(ctx context.Context, admin *kadm.Client, topics []string) (kadm.TopicsSet, error) {
	details, err := admin.ListTopics(ctx, topics...)
	if err != nil {
		return nil, fmt.Errorf("describe the topics %v: %w", topics, err)
	}

	partitions := kadm.TopicsSet{}
	details.EachPartition(func(partition kadm.PartitionDetail) {
		if partition.Leader >= 0 {
			partitions.Add(partition.Topic, partition.Partition)
		}
	})
	return partitions, nil
}

// repeatDecision initializes the ID and runs an empty transaction that writes the missing markers. The producer is
// stopped afterwards, because its client does not know about that transaction.
func (p *producer) repeatDecision(ctx context.Context, decided *lastDecision) (err error) {
	// From here on, the coordinator no longer reports the decision, and it aborts an interrupted transaction. So a
	// shutdown must not interrupt these requests.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), p.cfg.Timeout)
	defer cancel()
	defer p.stop()
	if err := p.connect(ctx); err != nil {
		return err
	}

	p.producerID, p.epoch, err = p.client.ProducerID(ctx)
	if err != nil {
		return err
	}

	if err := p.registerOffsets(ctx); err != nil {
		return err
	}

	partitions := kadm.TopicsSet{}
	partitions.Merge(p.cfg.WriteOnly)
	partitions.Merge(decided.unmarked)
	if len(decided.unmarked) > 0 {
		p.cfg.Hanging.Log.Warn("ending a hanging transaction by repeating its decision",
			"transactionalId", p.id, "commit", decided.commit, "partitions", decided.unmarked.Sorted())
	}

	if len(partitions) > 0 {
		var topics []kmsg.AddPartitionsToTxnRequestTopic
		for _, topic := range partitions.Sorted() {
			topics = append(topics,
				kmsg.AddPartitionsToTxnRequestTopic{Topic: topic.Topic, Partitions: topic.Partitions})
		}

		if err := retryWhileBusy(ctx, func() error { return p.registerPartitions(ctx, topics) }); err != nil {
			return err
		}
	}

	req := kmsg.NewPtrEndTxnRequest()
	req.TransactionalID = p.id
	req.ProducerID = p.producerID
	req.ProducerEpoch = p.epoch
	req.Commit = decided.commit
	return retryWhileBusy(ctx, func() error {
		resp, err := req.RequestWith(ctx, p.client)
		if err != nil {
			return err
		}

		return kerr.ErrorForCode(resp.ErrorCode)
	})
}

// outageDetector is a hook for the consumer of a session. The consumer always has a request in flight, so it notices at
// once that a broker has gone away, even if the producers are idle. The zero value is ready to use.
type outageDetector struct {
	detected atomic.Bool
}

// OnBrokerE2E implements kgo.HookBrokerE2E. The client itself cancels requests whenever its partitions change.
func (d *outageDetector) OnBrokerE2E(_ kgo.BrokerMetadata, _ int16, request kgo.BrokerE2E) {
	if err := request.Err(); err != nil && !errors.Is(err, context.Canceled) {
		d.detected.Store(true)
	}
}

// repeatDecisionsAfterOutage restarts the producers whose last transaction may lack markers, if a broker has been
// away since the last successful call. After an error, no transaction may begin until a later call succeeds.
func (s *Session) repeatDecisionsAfterOutage(ctx context.Context) error {
	if !s.restricted || !s.outage.detected.Swap(false) {
		return nil
	}

	for _, p := range s.producers {
		if err := p.restartIfDecided(ctx); err != nil {
			s.outage.detected.Store(true)
			return fmt.Errorf("%w: look for hanging transactions: %w", event.ErrUnavailable, err)
		}
	}

	return nil
}

// restartIfDecided restarts the producer if it has a decision to repeat, or if an earlier call has left it stopped.
func (p *producer) restartIfDecided(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, p.cfg.Timeout)
	defer cancel()
	decided, err := p.findLastDecision(ctx)
	if err != nil {
		return err
	}
	if decided == nil && p.client != nil {
		return nil
	}

	return p.restart(ctx)
}
