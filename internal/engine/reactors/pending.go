package reactors

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/engine/runner"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Pending returns the reactor's unfinished work, for a backup. A backup contains a cut of the log, which means all
// events up to a fixed offset in each partition. The cut must have been read before the call. decided maps each
// partition (as a position with offset 0) to the offset of the first command that is not decided within the cut. The
// reactor may be running.
//
// Work moves from the events topics to the dead-letter topics, and from both to the commands topics. Pending reads them
// in that order, so it misses no work that moves meanwhile. It never reads outcomes, because they expire.
func (r *Reactor) Pending(ctx context.Context, decided map[event.Position]int64) (pending runner.Pending, err error) {
	partitions := slices.SortedFunc(maps.Keys(decided), comparePositions)
	keepWaiting := func(context.Context) error { return nil }
	for _, position := range partitions {
		if r.wants[position.Aggregate] == nil {
			continue
		}

		topic := topology.TopicsOf(r.cfg.Prefix, position.Aggregate).Events
		committed, err := partitionlog.StableOffset(ctx, r.admin, r.group, topic, position.Partition, keepWaiting)
		if err != nil {
			return pending, fmt.Errorf("%s: %w", r, err)
		}

		position.Offset = committed.At
		if committed.At >= 0 {
			pending.Offsets = append(pending.Offsets, position)
		}
	}

	// commands maps each pending event to its pending commands. nil stands for all its commands.
	commands := map[event.Position][]runner.PendingCommand{}
	addEvents := func(aggregate string, partition topicPartition, index *deadLetterIndex) {
		for _, ptr := range index.list() {
			if !ptr.Dropped { // an operator has not dropped the event
				position := event.Position{Aggregate: aggregate, Partition: partition.partition, Offset: ptr.Offset}
				commands[position] = ptr.commands
			}
		}
	}
	if err := r.readDeadLetters(ctx, (*kadm.Client).ListEndOffsets, addEvents); err != nil {
		return pending, err
	}

	addCommand := func(cause event.Cause, command runner.PendingCommand) {
		known, found := commands[cause.Event]
		allPending := found && known == nil
		if cause.Reactor == r.cfg.Name && !allPending && !slices.Contains(known, command) {
			commands[cause.Event] = append(known, command)
		}
	}
	letters := r.newDeadLetteredCommands()
	if err := letters.read(ctx, (*kadm.Client).ListEndOffsets); err != nil {
		return pending, err
	}

	for _, c := range letters.commands {
		addCommand(c.Cause, runner.PendingCommand{
			ID: c.CommandID, Type: c.Command, Stream: c.Stream.In(c.Aggregate).Stream, Count: c.Cause.Count,
		})
	}

	for _, position := range partitions {
		if !slices.Contains(r.cfg.Targets, position.Aggregate) {
			continue
		}

		if err := r.readUndecided(ctx, position, decided[position], addCommand); err != nil {
			return pending, fmt.Errorf("%s: read its undecided commands: %w", r, err)
		}
	}

	for _, position := range slices.SortedFunc(maps.Keys(commands), comparePositions) {
		pending.Events = append(pending.Events, runner.PendingEvent{Event: position, Commands: commands[position]})
	}

	return pending, nil
}

// Unfinished is like Pending, but for the whole log: a command is pending until the processor has decided it.
func (r *Reactor) Unfinished(ctx context.Context) (runner.Pending, error) {
	logs := map[string]string{} // by commands topic
	for _, log := range slices.Concat(slices.Collect(maps.Keys(r.wants)), r.cfg.Targets) {
		logs[topology.TopicsOf(r.cfg.Prefix, log).Commands] = log
	}

	topics, err := r.admin.ListTopics(ctx, slices.Collect(maps.Keys(logs))...)
	if err == nil {
		err = topics.Error()
	}
	if err != nil {
		return runner.Pending{}, fmt.Errorf("%w: %s: list the commands topics: %w", event.ErrUnavailable, r, err)
	}

	committed, err := r.admin.FetchOffsets(ctx, topology.ProcessorGroup(r.cfg.Prefix))
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return runner.Pending{}, fmt.Errorf("%w: %s: read the processors' offsets: %w", event.ErrUnavailable, r, err)
	}

	decided := map[event.Position]int64{}
	topics.EachPartition(func(p kadm.PartitionDetail) {
		offset, _ := committed.Lookup(p.Topic, p.Partition) // without an offset, all commands are undecided
		decided[event.Position{Aggregate: logs[p.Topic], Partition: p.Partition}] = max(offset.At, 0)
	})
	return r.Pending(ctx, decided)
}

// readUndecided calls visit for each command in a partition of a commands topic, starting at firstOffset.
func (r *Reactor) readUndecided(
	ctx context.Context,
	partition event.Position,
	firstOffset int64,
	visit func(event.Cause, runner.PendingCommand),
) error {
	topic := topology.TopicsOf(r.cfg.Prefix, partition.Aggregate).Commands
	starts, err := partitionlog.Starts(ctx, r.admin, partition.Partition, topic)
	if err != nil {
		return err
	}

	ends, err := partitionlog.Ends(ctx, r.admin, partition.Partition, topic)
	if err != nil {
		return err
	}

	firstOffset = max(firstOffset, starts[topic]) // the commands of an idle log may have expired
	span := partitionlog.Span{Topic: topic, Partition: partition.Partition, From: firstOffset, To: ends[topic]}
	return partitionlog.Read(ctx, r.cfg.Admin, span, nil, func(rec *kgo.Record) error {
		isBoundary := r.cfg.Aggregates[partition.Aggregate].Members != nil
		if c, _, err := record.ParseCommand(rec, partition.Aggregate, isBoundary, nil); err == nil {
			visit(c.Cause, pendingFormOf(&c))
		}

		return nil
	})
}

func pendingFormOf(c *event.Command) runner.PendingCommand {
	return runner.PendingCommand{ID: c.ID, Type: c.Type, Stream: c.Stream, Count: c.Cause.Count}
}

// selectPending returns the commands of a restored event that were pending in the backup. It fails if the event no
// longer causes one of them, because another command at its position may have been decided already.
func selectPending(caused []outgoing, pending []runner.PendingCommand, e *event.Recorded) ([]outgoing, error) {
	missing := map[runner.PendingCommand]bool{}
	for _, command := range pending {
		missing[command] = true
	}

	var selected []outgoing
	for _, command := range caused {
		if form := pendingFormOf(&command.Command); missing[form] {
			selected = append(selected, command)
			delete(missing, form)
		}
	}

	for _, command := range pending {
		if missing[command] {
			return nil, fmt.Errorf("%w: the backup lacks the command %s to %s, but in this release, event %s "+
				"does not cause the same commands; retry it with the release that sent the command, or drop it",
				event.ErrInvalid, command.Type, command.Stream, e.ID())
		}
	}

	return selected, nil
}

// comparePositions orders positions by aggregate type, partition and offset.
func comparePositions(a, b event.Position) int {
	return cmp.Or(strings.Compare(a.Aggregate, b.Aggregate), cmp.Compare(a.Partition, b.Partition),
		cmp.Compare(a.Offset, b.Offset))
}

// maxCaused limits how many command IDs of one event PendingRecord computes. No event causes that many commands in
// practice.
const maxCaused = 100_000

// PendingRecord returns a dead letter that is marked to be retried. It makes a reactor react to a restored event,
// although the reactor's offset is beyond the event. The record must be written in a transaction. original is the event
// in the backup, and commands are those of its runner.PendingEvent.
func PendingRecord(
	prefix, reactor string, original, restored *event.Envelope, commands []runner.PendingCommand,
) *kgo.Record {
	ptr := pointer{
		version:  restored.Version,
		commands: commands,
		DeadLetter: runner.DeadLetter{
			Stream:         restored.Key(),
			Offset:         restored.Offset,
			Reason:         "its reactions had not happened at the time of the backup",
			Retry:          true,
			DeadLetteredAt: time.Now(),
		},
	}
	if commands != nil && CommandID(reactor, original, 0) != CommandID(reactor, restored, 0) {
		// The event has a new tenant, aggregate type or version, on which command IDs depend. An ID does not reveal the
		// index of its command, so the loop tries the indexes in turn.
		ptr.commands = slices.Clone(commands)
		for n, left := 0, len(commands); n < maxCaused && left > 0; n++ {
			formerID := CommandID(reactor, original, n)
			hasFormerID := func(command runner.PendingCommand) bool { return command.ID == formerID }
			if i := slices.IndexFunc(commands, hasFormerID); i >= 0 {
				ptr.commands[i].ID = CommandID(reactor, restored, n)
				left--
			}
		}
	}

	topic := topology.TopicsOf(prefix, restored.Address().Log()).DeadLetters
	partition := topicPartition{topic, restored.Partition}
	rec, _ := partition.put(reactor, &ptr) // only an invalid time can fail to encode, and this is the current time
	return rec
}
