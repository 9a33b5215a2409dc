package reactors

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers/internal/seek"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/topology"
)

// seekSuffix follows the reactor's name in the key of the record with the last seek in a partition.
const seekSuffix = "=seek"

// seekValue is the JSON value of that record.
type seekValue struct {
	Format int `json:"format"`
	topology.Seek
}

// applySeek applies that record. An unreadable record causes event.ErrCorrupt, because the commands of a replay would
// otherwise lack their marks.
func (d *deadLetterIndex) applySeek(rec *kgo.Record) error {
	var decoded seekValue
	if rec.Value != nil {
		if err := parse(rec.Value, &decoded, &decoded.Format); err != nil {
			return unreadablePointerError(rec, err)
		}
	}

	d.seek = decoded.Seek
	return nil
}

// replayFrom returns the last seek, extended back to an offset at which the reactor reads. A seek writes its record and
// the group's offset in two steps. If it fails in between or overlaps another seek, the two do not match, but an event
// that has been read before must be marked in any case.
func (d *deadLetterIndex) replayFrom(offset int64) topology.Seek {
	last := d.seek
	last.First = min(last.First, offset)
	return last
}

func (d *deadLetterIndex) isReadAgain(offset int64) bool {
	return d.replayFrom(offset).IsReadAgain(offset)
}

// seeker is a partition during a seek.
type seeker struct {
	position seek.Position
	// isNew is true if the reactor has never read the partition.
	isNew bool
	// deadLetterPartition contains the records of index.
	deadLetterPartition topicPartition
	index               *deadLetterIndex
	// lostDrops are the names of the drops whose events the log has lost.
	lostDrops []string
	// lostAt is the time of the last loss of events, or zero. firstNew is the first offset after that loss.
	lostAt   time.Time
	firstNew int64
}

// isLost reports whether the log has lost the event of a dead letter.
func (s seeker) isLost(ptr pointer) bool {
	return ptr.DeadLetteredAt.Before(s.lostAt) && ptr.Offset >= s.firstNew
}

// Seek moves the offsets of the reactor's group, or only plans that. No process may run the reactor. A former owner
// cannot undo the seek, because the group no longer has it as a member, and so rejects its transactions.
func (r *Reactor) Seek(ctx context.Context, request seek.Request) (operator.SeekPlan, error) {
	seekers, err := r.openForSeek(ctx)
	if err != nil {
		return operator.SeekPlan{}, err
	}

	var positions []seek.Position
	for _, s := range seekers {
		positions = append(positions, s.position)
	}

	log := seek.Log{Client: r.cfg.Admin}
	if err := r.checkErasures(ctx, request, positions); err != nil {
		return operator.SeekPlan{}, err
	}

	plan, err := log.Plan(ctx, request, positions)
	if err != nil {
		return plan, err
	}

	if err := r.checkRepairedBeforeSeek(ctx, request, &plan); err != nil {
		return plan, err
	}

	var offsets kadm.Offsets
	var seeks, tombstones []*kgo.Record
	droppedCommands := 0
	for _, move := range plan.Moves {
		s := seekers[seek.IndexOf(positions, move.Topic, move.Partition)]
		droppedCommands += s.index.dropped.countCommandsFrom(move.To)
		offsets.AddOffset(move.Topic, move.Partition, move.To, unknownEpoch)
		seeks = append(seeks, s.seekRecord(move.To))
		for _, name := range s.lostDrops {
			seeks = append(seeks, s.deadLetterPartition.record(droppedKey(r.cfg.Name, name), nil))
		}

		for _, ptr := range s.index.list() {
			isRemovedRetry := ptr.Retry && (ptr.Offset >= move.To || s.position.SkipsWaiting(request))
			if isRemovedRetry || s.isLost(ptr) {
				tombstones = append(tombstones, s.deadLetterPartition.record(pointerKey(r.cfg.Name, ptr.Offset), nil))
			}
		}
	}

	if droppedCommands > 0 {
		plan.Note("The %d commands that were dropped stay dropped.", droppedCommands)
	}

	if !request.Execute {
		return plan, nil
	}

	// If the seek is interrupted, no event is repeated without its mark, and no dead letter is lost.
	if err := r.writeInTransaction(ctx, seeks); err != nil {
		return plan, err
	}

	if err := log.Commit(ctx, r.group, offsets); err != nil {
		return plan, err
	}

	plan.Executed = true
	if err := r.writeInTransaction(ctx, tombstones); err != nil {
		return plan, fmt.Errorf("the offsets were moved, but repeat the seek before you resume: %w", err)
	}

	return plan, nil
}

// checkErasures returns an error if a seek would make an outbound topic skip an erasure that it publishes. The
// erasure's receipt would then be complete, although the topic's readers keep the data.
func (r *Reactor) checkErasures(ctx context.Context, request seek.Request, all []seek.Position) error {
	var positions []seek.Position
	for _, position := range all {
		position.Wants = func(rec *kgo.Record) bool {
			typ, _, _ := record.PeekEvent(rec, &record.Names{})
			return typ == personal.ForgottenType
		}
		if r.cfg.Outbound != nil && r.wants[r.topics[position.Topic]][personal.ForgottenType] {
			positions = append(positions, position)
		}
	}

	plan, err := seek.Log{Client: r.cfg.Admin}.Plan(ctx, request, positions)
	if err != nil || plan.Skips == 0 {
		return err
	}

	return fmt.Errorf("%w: %s publishes erasures, and would skip up to %d of them; choose an earlier time, or deploy "+
		"handlers that return consumers.ErrSkip for the unwanted events", event.ErrInvalid, r.cfg.Name, plan.Skips)
}

// seekRecord returns the record of a seek to an offset.
func (s seeker) seekRecord(to int64) *kgo.Record {
	unread := s.position.Latest
	if s.isNew {
		unread = 0
	}

	next := s.index.seek.Next(to, unread, s.position.End, nil) // dead letters have their own marks

	value, _ := json.Marshal(seekValue{Format: format, Seek: next}) // numbers and booleans cannot fail
	return s.deadLetterPartition.record([]byte(s.index.reactor+seekSuffix), value)
}

// openForSeek returns all partitions.
func (r *Reactor) openForSeek(ctx context.Context) ([]seeker, error) {
	positions, err := r.positions(ctx)
	if err != nil {
		return nil, err
	}

	states, err := r.readStates(ctx)
	if err != nil {
		return nil, err
	}

	recovered, err := r.wasRecovered(ctx)
	if err != nil {
		return nil, err
	}

	seekers := make([]seeker, len(positions))
	open := func(aggregate string, partition topicPartition, index *deadLetterIndex) {
		topic := topology.TopicsOf(r.cfg.Prefix, aggregate).Events
		i := seek.IndexOf(positions, topic, partition.partition)
		position := positions[i]
		for _, ptr := range index.list() {
			if ptr.Retry {
				position.Waiting = append(position.Waiting, ptr.Offset)
			}
		}

		_, hasRun := states[topic]
		isNew := position.Doubt != "" && !hasRun && !recovered
		seekers[i] = seeker{position: position, isNew: isNew, deadLetterPartition: partition, index: index}
	}

	if err := r.readDeadLetters(ctx, open); err != nil {
		return nil, err
	}

	return seekers, r.addDrops(ctx, seekers)
}

// addDrops completes the seekers with the drops and the dead letters. A loss of events is always followed by a seek,
// which removes those of the lost events.
func (r *Reactor) addDrops(ctx context.Context, seekers []seeker) error {
	recoveries, err := topology.ReadRecoveries(ctx, r.cfg.Admin, r.cfg.Prefix)
	if err != nil {
		return err
	}

	for i := range seekers {
		s := &seekers[i]
		topic, partition := s.position.Topic, s.position.Partition
		if lostAt := recoveries.Of(r.topics[topic], partition).LostAt(topic); lostAt > 0 {
			firstNew, err := partitionlog.Since(ctx, r.admin, partition, lostAt, topic)
			if err != nil {
				return err
			}

			s.lostAt = time.UnixMilli(lostAt)
			s.firstNew = firstNew[topic]
			s.lostDrops = s.index.dropped.removeLost(s.lostAt, s.firstNew)
		}

		s.position.Dropped = s.index.dropped.eventOffsets()
		for _, ptr := range s.index.list() {
			if !ptr.Retry && !ptr.Dropped && !s.isLost(ptr) {
				s.position.Dead = append(s.position.Dead, ptr.Offset)
			}
		}
	}

	return nil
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
	if err == nil {
		err = confirm(ctx, client, records)
	}
	if err != nil {
		return fmt.Errorf("%w: %s: write to its dead-letter topics: %w", event.ErrUnavailable, r, err)
	}

	return nil
}

// confirm returns an error unless the log has all records of a transaction as committed.
func confirm(ctx context.Context, client *kgo.Client, records []*kgo.Record) error {
	last := map[topicPartition]partitionlog.Ref{}
	for _, rec := range records {
		last[topicPartition{rec.Topic, rec.Partition}] = partitionlog.Ref{
			Topic:     rec.Topic,
			Partition: rec.Partition,
			Offset:    rec.Offset,
			Producer:  partitionlog.ProducerOf(rec),
		}
	}

	checker := partitionlog.Checker{Client: client}
	statuses, err := checker.Check(ctx, slices.Collect(maps.Values(last)), nil)
	if err != nil {
		return err
	}

	if slices.ContainsFunc(statuses, func(s partitionlog.Status) bool { return s != partitionlog.Committed }) {
		return errors.New("the transaction was torn; repeat the command")
	}

	return nil
}

// Forget deletes the reactor's dead letters, drops, seeks and state records. No process may run the reactor.
func (r *Reactor) Forget(ctx context.Context) error {
	var tombstones []*kgo.Record
	addTombstones := func(_ string, partition topicPartition, index *deadLetterIndex) {
		for _, ptr := range index.list() {
			tombstones = append(tombstones, partition.record(pointerKey(r.cfg.Name, ptr.Offset), nil))
		}

		for name := range index.dropped {
			tombstones = append(tombstones, partition.record(droppedKey(r.cfg.Name, name), nil))
		}

		if index.seek != (topology.Seek{}) {
			tombstones = append(tombstones, partition.record([]byte(r.cfg.Name+seekSuffix), nil))
		}

		if partition.partition == statePartition {
			tombstones = append(tombstones, partition.record([]byte(r.cfg.Name+stateSuffix), nil))
		}
	}
	if err := r.readDeadLetters(ctx, addTombstones); err != nil {
		return err
	}

	letters := r.newDeadLetteredCommands()
	if err := letters.read(ctx, (*kadm.Client).ListCommittedOffsets); err != nil {
		return err
	}

	for _, command := range letters.commands {
		tombstones = append(tombstones, r.tombstone(command))
	}

	return r.writeInTransaction(ctx, tombstones)
}
