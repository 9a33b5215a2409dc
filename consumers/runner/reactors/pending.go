package reactors

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/event"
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
	client, err := r.newWriter()
	if err != nil {
		return pending, err
	}
	defer client.Close()
	adm := kadm.NewClient(client)

	partitions := slices.SortedFunc(maps.Keys(decided), comparePositions)
	keepWaiting := func(context.Context) error { return nil }
	for _, position := range partitions {
		if r.wants[position.Aggregate] == nil {
			continue
		}

		topic := topology.TopicsOf(r.cfg.Prefix, position.Aggregate).Events
		committed, err := partitionlog.StableOffset(ctx, adm, r.group, topic, position.Partition, keepWaiting)
		if err != nil {
			return pending, fmt.Errorf("%s: %w", r, err)
		}

		position.Offset = committed.At
		if committed.At >= 0 {
			pending.Offsets = append(pending.Offsets, position)
		}
	}

	// commandIDs maps each pending event to the IDs of its pending commands. nil stands for all its commands.
	commandIDs := map[event.Position][]string{}
	addEvents := func(aggregate string, partition topicPartition, index *deadLetterIndex) {
		for _, ptr := range index.list() {
			if !ptr.Dropped { // an operator has not dropped the event
				position := event.Position{Aggregate: aggregate, Partition: partition.partition, Offset: ptr.Offset}
				commandIDs[position] = ptr.commandIDs
			}
		}
	}
	if err := r.readDeadLetters(ctx, (*kadm.Client).ListEndOffsets, addEvents); err != nil {
		return pending, err
	}

	addCommand := func(cause event.Cause, id string) {
		ids, found := commandIDs[cause.Event]
		allPending := found && ids == nil
		if cause.Reactor == r.cfg.Name && !allPending && !slices.Contains(ids, id) {
			commandIDs[cause.Event] = append(ids, id)
		}
	}
	letters := r.newDeadLetteredCommands()
	if err := letters.read(ctx, client, (*kadm.Client).ListEndOffsets); err != nil {
		return pending, err
	}

	for _, c := range letters.commands {
		addCommand(c.Cause, c.CommandID)
	}

	for _, position := range partitions {
		if !slices.Contains(r.cfg.Targets, position.Aggregate) {
			continue
		}

		if err := r.readUndecided(ctx, adm, position, decided[position], addCommand); err != nil {
			return pending, fmt.Errorf("%s: read its undecided commands: %w", r, err)
		}
	}

	for _, position := range slices.SortedFunc(maps.Keys(commandIDs), comparePositions) {
		pending.Events = append(pending.Events, runner.PendingEvent{Event: position, Commands: commandIDs[position]})
	}

	return pending, nil
}

// readUndecided calls visit for each command in a partition of a commands topic, starting at firstOffset.
func (r *Reactor) readUndecided(
	ctx context.Context,
	adm *kadm.Client,
	partition event.Position,
	firstOffset int64,
	visit func(cause event.Cause, id string),
) error {
	topic := topology.TopicsOf(r.cfg.Prefix, partition.Aggregate).Commands
	starts, err := partitionlog.Starts(ctx, adm, partition.Partition, topic)
	if err != nil {
		return err
	}

	ends, err := partitionlog.Ends(ctx, adm, partition.Partition, topic)
	if err != nil {
		return err
	}

	firstOffset = max(firstOffset, starts[topic]) // the commands of an idle log may have expired
	span := partitionlog.Span{Topic: topic, Partition: partition.Partition, From: firstOffset, To: ends[topic]}
	return partitionlog.Read(ctx, r.cfg.Client, span, nil, func(rec *kgo.Record) error {
		isBoundary := r.cfg.Aggregates[partition.Aggregate].Members != nil
		if c, _, err := record.ParseCommand(rec, partition.Aggregate, isBoundary, nil); err == nil {
			visit(c.Cause, c.ID)
		}

		return nil
	})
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
// in the backup, and commands contains the command IDs of its runner.PendingEvent.
func PendingRecord(prefix, reactor string, original, restored *event.Envelope, commands []string) *kgo.Record {
	ptr := pointer{
		version:    restored.Version,
		commandIDs: commands,
		DeadLetter: runner.DeadLetter{
			Stream:         restored.Key(),
			Offset:         restored.Offset,
			Reason:         "its reactions had not happened at the time of the backup",
			Retry:          true,
			DeadLetteredAt: time.Now(),
		},
	}
	if commands != nil && original.Tenant != restored.Tenant {
		// Command IDs depend on the tenant, so they must be computed again. An ID does not reveal the index of its
		// command, so the loop tries the indexes in turn.
		ptr.commandIDs = slices.Clone(commands)
		for n, left := 0, len(commands); n < maxCaused && left > 0; n++ {
			if i := slices.Index(commands, CommandID(reactor, original, n)); i >= 0 {
				ptr.commandIDs[i] = CommandID(reactor, restored, n)
				left--
			}
		}
	}

	topic := topology.TopicsOf(prefix, restored.Address().Log()).DeadLetters
	partition := topicPartition{topic, restored.Partition}
	rec, _ := partition.put(reactor, &ptr) // only an invalid time can fail to encode, and this is the current time
	return rec
}
