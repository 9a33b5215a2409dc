package reactors

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Name returns the reactor's name.
func (r *Reactor) Name() string { return r.cfg.Name }

// maxTransactionWait is long enough for the brokers to abort the transaction of a process that has died.
const maxTransactionWait = 30 * time.Second

// awaitTransactions waits for the transactions that are open in some partitions of the reactor's dead-letter topics.
// An open transaction hides all later records from readers, and so can hide a drop that has been acknowledged.
// Partitions that do not exist are ignored, because a forged command can name any. Errors wrap event.ErrUnavailable.
func (r *Reactor) awaitTransactions(ctx context.Context, partitions map[topicPartition]bool) error {
	ctx, cancel := context.WithTimeout(ctx, maxTransactionWait)
	defer cancel()

	for log := range setOf(slices.AppendSeq(slices.Clone(r.cfg.Targets), maps.Keys(r.wants))) {
		topic := topology.TopicsOf(r.cfg.Prefix, log).DeadLetters
		ends, err := kafkaclient.Complete(r.admin.ListEndOffsets(ctx, topic))
		if err != nil {
			return fmt.Errorf("%w: %s: dead letters: %w", event.ErrUnavailable, r, err)
		}

		for number, end := range ends[topic] {
			if !partitions[topicPartition{topic, number}] {
				continue
			}

			span := partitionlog.Span{Topic: topic, Partition: number, To: end.Offset}
			if err := partitionlog.AwaitSettled(ctx, r.admin, span); err != nil {
				return fmt.Errorf("%s: dead letters: %w", r, err)
			}
		}
	}

	return nil
}

// write produces records outside any transaction, and waits for the result. Such writes are rare. Each uses a new
// client, because only closing its client ends the wait for a record that has been sent.
func (r *Reactor) write(ctx context.Context, records []*kgo.Record) error {
	if len(records) == 0 {
		return nil
	}

	options := append(slices.Concat(r.cfg.Client, r.producerOptions()), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	client, err := kafkaclient.New(options...)
	if err != nil {
		return fmt.Errorf("%w: %s: Kafka client: %w", event.ErrConfig, r, err)
	}
	defer client.Close()

	ctx, cancel := context.WithTimeout(ctx, transactionTimeout)
	defer cancel()
	batchBytes := r.readBatchBytes(ctx)
	var results kgo.FirstErrPromise
	for rest := records; len(rest) > 0 && err == nil; {
		count := kafkaclient.CountFitting(rest, batchBytes)
		for _, rec := range rest[:count] {
			client.Produce(ctx, rec, results.Promise())
		}

		rest = rest[count:]
		err = client.Flush(ctx)
	}

	if err == nil {
		err = results.Err()
	}
	if err != nil {
		return fmt.Errorf("%w: %s: write to %s: %w", event.ErrUnavailable, r, records[0].Topic, err)
	}

	return nil
}

// lister is a method of kadm.Client that returns the offsets up to which topics are read. With ListEndOffsets, reading
// waits for open transactions. With ListCommittedOffsets, it stops before them.
type lister func(*kadm.Client, context.Context, ...string) (kadm.ListedOffsets, error)

// readDeadLetters reads the dead-letter topics to their ends, and calls visit with the dead letters of each partition.
// It waits for open transactions.
func (r *Reactor) readDeadLetters(
	ctx context.Context, visit func(aggregate string, at topicPartition, p *deadLetterIndex),
) error {
	all := r.newView()
	if err := all.readEvents(ctx, (*kadm.Client).ListEndOffsets); err != nil {
		return err
	}

	for _, partition := range slices.SortedFunc(maps.Keys(all.indexes), comparePositions) {
		visit(partition.Aggregate, r.deadLetterPartition(partition), all.indexes[partition])
	}

	return nil
}

// deadLetterPartition returns the partition that has the dead letters for a position.
func (r *Reactor) deadLetterPartition(at event.Position) topicPartition {
	return topicPartition{topology.TopicsOf(r.cfg.Prefix, at.Aggregate).DeadLetters, at.Partition}
}
