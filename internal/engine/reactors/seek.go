package reactors

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/engine/seek"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Seek moves the offsets of the reactor's group, or only plans that. No process may run the reactor. A former owner
// cannot undo the seek, because the group no longer has it as a member, and so rejects its transactions.
func (r *Reactor) Seek(ctx context.Context, request seek.Request) (seek.Plan, error) {
	log := seek.Log{Client: r.cfg.Admin}
	positions, err := r.positions(ctx)
	if err != nil {
		return seek.Plan{}, err
	}

	plan, err := log.Plan(ctx, request, positions)
	if err != nil {
		return plan, err
	}

	var offsets kadm.Offsets
	for _, move := range plan.Moves {
		offsets.AddOffset(move.Topic, move.Partition, move.To, unknownEpoch)
	}

	tombstones, err := r.tombstonesFrom(ctx, offsets)
	plan.DeadLetters = len(tombstones)
	if err != nil || !request.Execute {
		return plan, err
	}

	// The offsets come first. If the seek is interrupted, dead letters remain, but none is lost.
	if err := log.Commit(ctx, r.group, offsets); err != nil {
		return plan, err
	}

	plan.Executed = true
	if err := r.writeInTransaction(ctx, tombstones); err != nil {
		return plan, fmt.Errorf("the offsets were moved, but repeat the seek before you resume: %w", err)
	}

	return plan, nil
}

// positions returns the reactor's position in each partition. It waits for the transactions that commit offsets.
func (r *Reactor) positions(ctx context.Context) ([]seek.Position, error) {
	starts, ends, err := r.listBounds(ctx, slices.Collect(maps.Keys(r.topics)))
	if err != nil {
		return nil, fmt.Errorf("%w: %s: offsets of its topics: %w", event.ErrUnavailable, r, err)
	}

	var positions []seek.Position
	keepWaiting := func(context.Context) error { return nil }
	for _, start := range starts.Offsets().Sorted() {
		committed, err := partitionlog.StableOffset(ctx, r.admin, r.group, start.Topic, start.Partition, keepWaiting)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", r, err)
		}

		end, _ := ends.Lookup(start.Topic, start.Partition)
		position := seek.Position{
			Topic:     start.Topic,
			Partition: start.Partition,
			Start:     start.At,
			End:       end.Offset,
			Earliest:  min(committed.At, end.Offset),
			Latest:    min(committed.At, end.Offset),
			Wants:     r.wantsRecord,
		}
		if committed.At < 0 {
			position.Earliest = position.Start
			position.Latest = position.End
			position.Doubt = "its consumer group has no offsets in some partitions"
		}

		positions = append(positions, position)
	}

	return positions, nil
}

func (r *Reactor) wantsRecord(rec *kgo.Record) bool {
	typ, _, isEvent := record.PeekEvent(rec, &record.Names{})
	return isEvent && r.wants[r.topics[rec.Topic]][typ]
}

// tombstonesFrom returns the records that remove the dead-lettered events from the given offsets on.
func (r *Reactor) tombstonesFrom(ctx context.Context, offsets kadm.Offsets) (tombstones []*kgo.Record, err error) {
	addTombstones := func(aggregate string, partition topicPartition, index *deadLetterIndex) {
		from, isMoved := offsets.Lookup(topology.TopicsOf(r.cfg.Prefix, aggregate).Events, partition.partition)
		for _, ptr := range index.list() {
			if isMoved && ptr.Offset >= from.At {
				tombstones = append(tombstones, partition.record(pointerKey(r.cfg.Name, ptr.Offset), nil))
			}
		}
	}
	err = r.readDeadLetters(ctx, (*kadm.Client).ListEndOffsets, addTombstones)
	return tombstones, err
}

// writeInTransaction writes records as an operator. Readers ignore pointers that are not part of a transaction.
func (r *Reactor) writeInTransaction(ctx context.Context, records []*kgo.Record) error {
	if len(records) == 0 {
		return nil
	}

	client, err := kafkaclient.New(append(slices.Clip(r.cfg.Client),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.TransactionalID(r.group+"-operator"),
		kgo.TransactionTimeout(transactionTimeout),
	)...)
	if err != nil {
		return fmt.Errorf("%w: %s: Kafka client: %w", event.ErrConfig, r, err)
	}
	defer client.Close()

	err = client.BeginTransaction()
	if err == nil {
		err = client.ProduceSync(ctx, records...).FirstErr()
	}
	if err == nil {
		err = client.EndTransaction(ctx, kgo.TryCommit)
	}
	if err != nil {
		return fmt.Errorf("%w: %s: remove dead letters: %w", event.ErrUnavailable, r, err)
	}

	return nil
}

// Forget deletes the reactor's dead letters and its state records. No process may run the reactor.
func (r *Reactor) Forget(ctx context.Context) error {
	var tombstones []*kgo.Record
	addTombstones := func(_ string, partition topicPartition, index *deadLetterIndex) {
		for _, ptr := range index.list() {
			tombstones = append(tombstones, partition.record(pointerKey(r.cfg.Name, ptr.Offset), nil))
		}

		if partition.partition == statePartition {
			tombstones = append(tombstones, partition.record([]byte(r.cfg.Name+stateSuffix), nil))
		}
	}
	if err := r.readDeadLetters(ctx, (*kadm.Client).ListEndOffsets, addTombstones); err != nil {
		return err
	}

	const anyAggregate, anyStream = "", ""
	commands, err := r.commandsTo(ctx, anyAggregate, anyStream)
	if err != nil {
		return err
	}

	for _, command := range commands {
		topic := topology.TopicsOf(r.cfg.Prefix, command.Aggregate).DeadLetters
		tombstones = append(tombstones, command.Tombstone(topic))
	}

	return r.writeInTransaction(ctx, tombstones)
}
