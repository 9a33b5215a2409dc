package reactors

import (
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/cause"
	"github.com/cqrsflow/cqrsflow/internal/engine/runner"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/wire"
	"github.com/cqrsflow/cqrsflow/topology"
)

// RestoredEvent is an event of a backup for which a reactor had unfinished work. Its methods return the records that
// restore this work. They must be written in a transaction.
type RestoredEvent struct {
	Prefix, Reactor string
	// Original is the event in the backup, and Restored is the event in the new log.
	Original, Restored *event.Envelope
}

// PendingRecord returns a dead letter that is marked to be retried. It makes the reactor react to the event, although
// the reactor's offset is beyond it. commands are those of its runner.PendingEvent.
//
// The commands of a replay keep their mark, but no hold stays released: a pending command may have been decided, and
// the restored log may not show that any more.
func (e RestoredEvent) PendingRecord(commands []runner.PendingCommand, isReplay bool) *kgo.Record {
	ptr := pointer{
		version: e.Restored.Version,
		DeadLetter: runner.DeadLetter{
			Stream:         e.Restored.Key(),
			Offset:         e.Restored.Offset,
			Reason:         "its reactions had not happened at the time of the backup",
			Retry:          true,
			DeadLetteredAt: time.Now(),
		},
	}
	if isReplay {
		ptr.replay = wire.Replayed
	}

	for _, command := range commands {
		command.ID = e.commandID(command.ID)
		ptr.commands = append(ptr.commands, command)
	}

	topic := topology.TopicsOf(e.Prefix, e.Restored.Address().Log()).DeadLetters
	partition := topicPartition{topic, e.Restored.Partition}
	rec, _ := partition.put(e.Reactor, &ptr) // only an invalid time can fail to encode, and this is the current time
	return rec
}

// DeadCommandRecord returns the dead letter of a command that only an operator may send again. to is the command's
// stream in the new log, and partition is the number of that stream's partition.
func (e RestoredEvent) DeadCommandRecord(command runner.DeadCommand, to event.Address, partition int32) *kgo.Record {
	source := event.Position{
		Aggregate: e.Restored.Address().Log(), Partition: e.Restored.Partition, Offset: e.Restored.Offset,
	}
	letter := record.DeadLetter{
		Cause:          wire.Cause{Reactor: e.Reactor, Event: source, Failures: 1, Count: command.Count},
		CommandID:      e.commandID(command.ID),
		Aggregate:      to.Log(),
		Partition:      partition,
		Stream:         to.Key(),
		Command:        command.Type,
		Reason:         "it was dead-lettered at the time of the backup",
		Hold:           command.Hold,
		Unverified:     command.Unverified,
		DeadLetteredAt: time.Now(),
	}

	switch {
	case command.Dropped:
		return droppedCommandRecord(e.Prefix, letter)
	case command.Unverified:
		letter.Reason = "no valid signature of a reactor at the time of the backup, so it may be forged"
	case command.Hold != 0:
		letter.Reason = "held: " + command.Hold.String() + ": " + letter.Reason
	}

	if command.Replay != 0 || command.Unverified {
		letter.Replay = wire.Replayed
	}

	return letter.Record(topology.TopicsOf(e.Prefix, to.Log()).DeadLetters)
}

// commandID returns the ID that a command has after the restore. It differs from the former ID if the event has a new
// tenant, aggregate type or version.
func (e RestoredEvent) commandID(former string) string {
	firstID, index := cause.SplitID(former)
	if firstID != CommandID(e.Reactor, e.Original, 0) {
		return former
	}

	return cause.IndexedID(CommandID(e.Reactor, e.Restored, 0), index)
}
