package reactors

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/causation"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/topology"
)

// resumption implements consumerinfo.Resumption. The reactor's offsets are set to the end of the restored log. The
// events that it had not finished become dead letters that are due for a retry, so the reactor derives and signs their
// commands itself.
type resumption struct {
	*consumerinfo.Progress
	// topic is the outbound topic, or "".
	topic string
}

func (r resumption) Plan(e consumerinfo.RestoredEvent) bool { return isPending(r.StatusOf(e)) }

func isPending(status consumerinfo.Status) bool {
	if status.IsDropped {
		// An attempt that was running during the drop can have sent commands. The drop does not withdraw them.
		return len(status.Commands) > 0
	}

	return status.IsUnread || status.IsDeadLetter
}

func (r resumption) Records(log consumerinfo.RestoredLog, e consumerinfo.RestoredEvent) (records []*kgo.Record) {
	status := r.StatusOf(e)
	if status.IsDropped {
		records = append(records, droppedEventRecord(log.Prefix, r.Name, e.Restored))
	}

	restored := restoredEvent{RestoredEvent: e, prefix: log.Prefix, reactor: r.Name}
	if isPending(status) {
		records = append(records, restored.pendingRecord(status.Commands, status.IsReplay))
	}

	for _, command := range status.DeadCommands {
		former := event.Address{Tenant: command.Tenant, Aggregate: command.Aggregate, Stream: command.Stream}
		to, err := log.Address(former)
		if err != nil { // The application has no such stream, but the operator must still see the dead letter.
			to = e.Restored.Address()
		}

		records = append(records, restored.deadCommandRecord(command, to, log.PartitionOf(to)))
	}

	return records
}

func (resumption) Locate(*event.Envelope) {}

// Finish returns the records which show that the reactor is not new. Without them, it would begin at its BeginAt if its
// offsets expired before the restored system is started.
func (r resumption) Finish(ctx context.Context, log consumerinfo.RestoredLog) (states []*kgo.Record, err error) {
	if r.IsNew {
		return nil, nil
	}

	next := kadm.Offsets{}
	for name := range r.Reads {
		topic := log.Topics(name).Events
		next[topic] = log.Ends[topic]
		states = append(states, stateRecord(log.Prefix, r.Name, r.topic, name))
	}

	if r.HasLostPosition { // It gets no offsets, so an operator has to set where it continues.
		return states, nil
	}

	return states, log.CommitOffsets(ctx, r.Group(log.Prefix), next)
}

// restoredEvent is an event for which a reactor had unfinished work.
type restoredEvent struct {
	consumerinfo.RestoredEvent
	prefix, reactor string
}

// pendingRecord returns a dead letter that is marked to be retried. It makes the reactor react to the event, although
// the reactor's offset is beyond it. commands are those of its consumerinfo.PendingEvent.
func (e restoredEvent) pendingRecord(commands []consumerinfo.PendingCommand, isReplay bool) *kgo.Record {
	ptr := pointerTo(e.Restored, isReplay)
	ptr.Reason = "its reactions had not happened at the time of the backup"
	ptr.Retry = true
	for _, command := range commands {
		command.ID = e.commandID(command)
		command.Others = e.others(command.Others)
		ptr.commands = append(ptr.commands, command)
	}

	topic := topology.TopicsOf(e.prefix, e.Restored.Address().Log()).DeadLetters
	partition := topicPartition{topic, e.Restored.Partition}
	rec, _ := partition.put(e.reactor, &ptr) // only an invalid time can fail to encode, and this is the current time
	return rec
}

// deadCommandRecord returns the dead letter of a command that only an operator may send again. to is the command's
// stream in the new log, and partition is the number of that stream's partition.
func (e restoredEvent) deadCommandRecord(
	command consumerinfo.DeadCommand, to event.Address, partition int32,
) *kgo.Record {
	source := event.Position{
		Aggregate: e.Restored.Address().Log(), Partition: e.Restored.Partition, Offset: e.Restored.Offset,
	}
	letter := record.DeadLetter{
		Cause: wire.Cause{
			Reactor: e.reactor, Event: source, Failures: 1, Count: command.Count, Others: e.others(command.Others),
		},
		CommandID:      e.commandID(command.PendingCommand),
		Aggregate:      to.Log(),
		Partition:      partition,
		Stream:         to.Key(),
		Command:        command.Type,
		Reason:         "it was dead-lettered at the time of the backup",
		ReadAgain:      command.ReadAgain || command.Unverified,
		Unverified:     command.Unverified,
		DeadLetteredAt: time.Now(),
	}

	switch {
	case command.Dropped:
		return droppedCommandRecord(e.prefix, letter)
	case command.Unverified:
		letter.Reason = "no valid signature of a reactor at the time of the backup, so it may be forged"
	case command.Rejection != "":
		letter.SetRejection(command.Rejection)
	}

	return letter.Record(topology.TopicsOf(e.prefix, to.Log()).DeadLetters)
}

// commandID returns the ID that a command has after the restore. It differs from the former ID if the event has a new
// tenant, aggregate type or version.
func (e restoredEvent) commandID(former consumerinfo.PendingCommand) string {
	firstID, index := causation.SplitID(former.ID)
	if firstID != causation.ReactionID(e.reactor, e.Original, former.Type) {
		return former.ID
	}

	return causation.IndexedID(causation.ReactionID(e.reactor, e.Restored, former.Type), index)
}

// others returns the value that wire.Cause.Others has after the restore.
func (e restoredEvent) others(former string) string {
	if former != "" && !personal.IsEncrypted(e.Original.Data) && personal.IsEncrypted(e.Restored.Data) {
		return unknownOthers
	}

	return former
}
