package reactors

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/engine/runner"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/topology"
)

// DeadLetter is an event that the reactor has dead-lettered, or a command of the reactor that the processor has
// dead-lettered.
type DeadLetter struct {
	Aggregate string
	Partition int32
	// Source is runner.Events for an event, and the constant Commands for a command. For a command, the aggregate,
	// stream and offset refer to the command, not to its event.
	Source runner.Source
	// DeadLetter has Retry or Dropped set if an operator has requested that, and the partition's owner has not
	// carried out the request yet.
	runner.DeadLetter
	// The remaining fields are those of a command (see record.DeadLetter). Cause is the position of its event.
	CommandID, Command string
	Cause              event.Position
	Unverified         bool
}

// Name returns the reactor's name.
func (r *Reactor) Name() string { return r.cfg.Name }

// DeadLetters returns the reactor's dead letters on all partitions, ordered by aggregate type, partition and offset.
// That includes events that wait behind a failed one. The reactor need not be running. Errors wrap event.ErrUnavailable
// or event.ErrCorrupt.
func (r *Reactor) DeadLetters(ctx context.Context) ([]DeadLetter, error) {
	var out []DeadLetter
	addEvents := func(aggregate string, at topicPartition, index *deadLetterIndex) {
		for _, ptr := range index.list() {
			out = append(out, DeadLetter{
				Aggregate:  aggregate,
				Partition:  at.partition,
				Source:     runner.Events,
				DeadLetter: ptr.DeadLetter,
			})
		}
	}

	if err := r.readDeadLetters(ctx, (*kadm.Client).ListCommittedOffsets, addEvents); err != nil {
		return sortDeadLetters(out), err
	}

	const anyAggregate, anyStream = "", ""
	commands, err := r.commandsTo(ctx, anyAggregate, anyStream)
	for _, c := range commands {
		letter := runner.DeadLetter{
			Stream:         c.Stream,
			Offset:         c.Offset,
			Attempts:       c.Cause.Failures,
			Reason:         c.Command + ": " + c.Reason,
			DeadLetteredAt: c.DeadLetteredAt,
		}
		out = append(out, DeadLetter{
			Aggregate:  c.Aggregate,
			Partition:  c.Partition,
			Source:     Commands,
			DeadLetter: letter,
			CommandID:  c.CommandID,
			Command:    c.Command,
			Cause:      c.Cause.Event,
			Unverified: c.Unverified,
		})
	}

	return sortDeadLetters(out), err
}

// sortDeadLetters sorts letters in place by aggregate type, partition and offset, and returns them.
func sortDeadLetters(letters []DeadLetter) []DeadLetter {
	slices.SortStableFunc(letters, func(a, b DeadLetter) int {
		return cmp.Or(cmp.Compare(a.Aggregate, b.Aggregate), cmp.Compare(a.Partition, b.Partition),
			cmp.Compare(a.Offset, b.Offset))
	})
	return letters
}

// Retry marks the dead letters of a stream, or of all streams if aggregate and stream are empty. The owner of their
// partition then retries them in order. Retry also resends the dead-lettered commands that are addressed to the stream,
// except for unverified ones. It returns the number of these events and commands, not counting dropped events. If there
// are commands, it fails while the reactor is paused.
func (r *Reactor) Retry(ctx context.Context, aggregate string, stream event.StreamKey) (int, error) {
	commands, err := r.commandsTo(ctx, aggregate, stream)
	if err != nil {
		return 0, err
	}

	hasUnverified := slices.ContainsFunc(commands, isUnverified)
	commands = slices.DeleteFunc(commands, isUnverified)
	if err := r.checkMaySend(ctx, commands); err != nil {
		return 0, err
	}

	commands, err = r.withoutDropped(ctx, commands)
	if err != nil {
		return 0, err
	}

	count, err := r.writeRequests(ctx, aggregate, stream, requestRetry)
	if err != nil {
		return count, err
	}

	count += len(commands)
	if count == 0 && hasUnverified {
		return 0, fmt.Errorf("%w: nothing was changed, because these commands may be forged; check each, and retry "+
			"it with its stream and --unverified, or drop them with `all --unverified`", event.ErrInvalid)
	}

	return count, r.resend(ctx, commands)
}

// RetryUnverified resends the first unverified command to a stream, unless it has been dropped, and returns 1 or 0. The
// reactor signs it, so it counts as genuine from then on. A forger can name a command that was rejected or skipped, so
// an operator must check each one. It fails during a pause.
func (r *Reactor) RetryUnverified(ctx context.Context, aggregate string, stream event.StreamKey) (int, error) {
	if stream == "" {
		return 0, fmt.Errorf("%w: unverified commands are retried only one at a time; name the stream",
			event.ErrInvalid)
	}

	commands, err := r.commandsTo(ctx, aggregate, stream)
	if err != nil {
		return 0, err
	}

	commands = slices.DeleteFunc(commands, func(c record.DeadLetter) bool { return !c.Unverified })
	commands = commands[:min(len(commands), 1)]
	if err := r.checkMaySend(ctx, commands); err != nil {
		return 0, err
	}

	commands, err = r.withoutDropped(ctx, commands)
	if err != nil {
		return 0, err
	}

	return len(commands), r.resend(ctx, commands)
}

func isUnverified(c record.DeadLetter) bool { return c.Unverified }

// checkMaySend returns an error if there are commands, and the reactor is paused. Unlike the retry of an event, the
// retry of a command does not wait for the partition's owner.
func (r *Reactor) checkMaySend(ctx context.Context, commands []record.DeadLetter) error {
	if len(commands) == 0 {
		return nil
	}

	if err := r.cfg.CheckPause(ctx); err != nil {
		return fmt.Errorf("nothing was changed, because %s sends no commands during a pause, which `consumer resume` "+
			"ends: %w", r, err)
	}

	return nil
}

// withoutDropped returns the commands that may be sent again, and removes the dead letters of those that have been
// dropped. A dropped command has a dead letter again if it had been sent before the drop, and has failed after it.
func (r *Reactor) withoutDropped(ctx context.Context, commands []record.DeadLetter) ([]record.DeadLetter, error) {
	if len(commands) == 0 {
		return nil, nil
	}

	partitions := map[topicPartition]bool{}
	for _, c := range commands {
		partitions[dropPartitionOf(r.cfg.Prefix, c)] = true
	}

	if err := r.awaitTransactions(ctx, partitions); err != nil {
		return nil, err
	}

	drops := map[topicPartition]droppedSet{}
	addDrops := func(_ string, at topicPartition, index *deadLetterIndex) { drops[at] = index.dropped }
	if err := r.readDeadLetters(ctx, (*kadm.Client).ListCommittedOffsets, addDrops); err != nil {
		return nil, err
	}

	var kept, dropped []record.DeadLetter
	for _, c := range commands {
		if !drops[dropPartitionOf(r.cfg.Prefix, c)].coversCommand(c) {
			kept = append(kept, c)
			continue
		}

		r.cfg.Logger.Warn("a dead-lettered command is not sent again, because an operator has dropped it",
			"aggregate", c.Aggregate, "stream", c.Stream, "commandId", c.CommandID)
		dropped = append(dropped, c)
	}

	return kept, r.dropCommands(ctx, dropped)
}

// Drop skips the first dead-lettered event of a stream permanently, and has the events behind it retried. If
// the stream has no dead-lettered event, Drop drops the first dead-lettered command to the stream. It returns 1, or 0
// if there was nothing to drop. If several operators drop the same event at the same time, the next event is not
// dropped as well. Until the partition's owner has carried out a drop, another drop in the stream fails with
// event.ErrInvalid.
func (r *Reactor) Drop(ctx context.Context, aggregate string, stream event.StreamKey) (int, error) {
	if aggregate == "" || stream == "" {
		return 0, fmt.Errorf("%w: dropping a dead letter needs an aggregate type and a stream", event.ErrInvalid)
	}

	count, err := r.writeRequests(ctx, aggregate, stream, requestDrop)
	if err != nil || count > 0 {
		return count, err
	}

	commands, err := r.commandsTo(ctx, aggregate, stream)
	if err != nil || len(commands) == 0 {
		return 0, err
	}

	return 1, r.dropCommands(ctx, commands[:1])
}

// DropAll drops all dead-lettered events and commands, and returns their number.
func (r *Reactor) DropAll(ctx context.Context) (int, error) {
	const anyAggregate, anyStream = "", ""
	events, err := r.writeRequests(ctx, anyAggregate, anyStream, requestDropAll)
	if err != nil {
		return 0, err
	}

	commands, err := r.DropCommands(ctx, func(record.DeadLetter) bool { return true })
	return events + commands, err
}

// DropCommands drops the dead-lettered commands for which isSelected returns true, and returns their number.
func (r *Reactor) DropCommands(ctx context.Context, isSelected func(record.DeadLetter) bool) (int, error) {
	const anyAggregate, anyStream = "", ""
	commands, err := r.commandsTo(ctx, anyAggregate, anyStream)
	if err != nil {
		return 0, err
	}

	commands = slices.DeleteFunc(commands, func(c record.DeadLetter) bool { return !isSelected(c) })
	return len(commands), r.dropCommands(ctx, commands)
}

// dropCommands removes dead-lettered commands, and records that they stay dropped. That does not apply to a command
// that may be forged.
func (r *Reactor) dropCommands(ctx context.Context, commands []record.DeadLetter) error {
	var drops, tombstones []*kgo.Record
	for _, c := range commands {
		tombstones = append(tombstones, c.Tombstone(topology.TopicsOf(r.cfg.Prefix, c.Aggregate).DeadLetters))
		if !c.Unverified && r.wants[c.Cause.Event.Aggregate] != nil {
			drops = append(drops, droppedCommandRecord(r.cfg.Prefix, c))
		}
	}

	if err := r.write(ctx, drops); err != nil {
		return err
	}

	return r.write(ctx, tombstones)
}

// maxTransactionWait is long enough for the brokers to abort the transaction of a process that has died.
const maxTransactionWait = 30 * time.Second

// awaitTransactions waits for the transactions that are open in some partitions of the reactor's dead-letter topics.
// An open transaction hides all later records from readers, and so can hide a drop that has been acknowledged.
// Partitions that do not exist are ignored, because a forged command can name any. Errors wrap event.ErrUnavailable.
func (r *Reactor) awaitTransactions(ctx context.Context, partitions map[topicPartition]bool) error {
	ctx, cancel := context.WithTimeout(ctx, maxTransactionWait)
	defer cancel()

	for _, aggregate := range r.topics {
		topic := topology.TopicsOf(r.cfg.Prefix, aggregate).DeadLetters
		ends, err := r.admin.ListEndOffsets(ctx, topic)
		if err == nil {
			err = ends.Error()
		}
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

	client, err := kafkaclient.New(append(slices.Clip(r.cfg.Client), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		return fmt.Errorf("%w: %s: Kafka client: %w", event.ErrConfig, r, err)
	}
	defer client.Close()

	ctx, cancel := context.WithTimeout(ctx, transactionTimeout)
	defer cancel()
	var results kgo.FirstErrPromise
	for _, rec := range records {
		client.Produce(ctx, rec, results.Promise())
	}

	err = client.Flush(ctx)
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

// readDeadLetters reads the committed records of the dead-letter topics, and calls visit with the dead letters of each
// partition.
func (r *Reactor) readDeadLetters(
	ctx context.Context,
	listEnds lister,
	visit func(aggregate string, at topicPartition, p *deadLetterIndex),
) error {
	fail := func(err error) error {
		return fmt.Errorf("%w: %s: dead letters: %w", event.ErrUnavailable, r, err)
	}
	for _, aggregate := range r.topics {
		topic := topology.TopicsOf(r.cfg.Prefix, aggregate).DeadLetters
		ends, err := listEnds(r.admin, ctx, topic)
		if err != nil {
			return fail(err)
		}

		if err := ends.Error(); err != nil {
			return fail(err)
		}

		reading, ctx := errgroup.WithContext(ctx)
		var partitions []topicPartition
		var indexes []*deadLetterIndex
		ends.Each(func(end kadm.ListedOffset) {
			index := newDeadLetterIndex(r.cfg.Name)
			partitions = append(partitions, topicPartition{topic, end.Partition})
			indexes = append(indexes, index)
			span := partitionlog.Span{Topic: topic, Partition: end.Partition, To: end.Offset}
			reading.Go(func() error { return partitionlog.Read(ctx, r.cfg.Admin, span, nil, index.apply) })
		})
		if err := reading.Wait(); err != nil {
			return fmt.Errorf("%s: dead letters: %w", r, err)
		}

		for i, partition := range partitions {
			visit(aggregate, partition, indexes[i])
		}
	}

	return nil
}
