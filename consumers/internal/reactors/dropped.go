package reactors

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/topology"
)

// An event or a command that an operator has dropped stays dropped in a replay, and a dropped command is never sent
// again. So a record of the drop remains in the dead-letter topic, in the partition of the event. The operator writes
// that record, and a retry never changes it, so a retry that runs at the same time cannot undo the drop.

// droppedSeparator follows the reactor's name in the key of such a record. The name of what was dropped follows it.
const droppedSeparator = "-"

// droppedValue is the JSON value of such a record.
type droppedValue struct {
	Format    int       `json:"format"`
	DroppedAt time.Time `json:"droppedAt"`
	// DeadLetteredAt identifies the dead letter of an event, which the partition's owner then removes. The offset is
	// not enough: it can get another dead letter after a loss of events, or in a restore.
	DeadLetteredAt *time.Time `json:"deadLetteredAt,omitempty"`
	// Command is set for a command, so that a backup can translate the drop.
	Command *consumerinfo.DeadCommand `json:"command,omitempty"`
	// Job describes what was dropped, for the list of jobs.
	Job jobs.Subject `json:"job,omitzero"`
}

// droppedEvent returns the name of the event at an offset.
func droppedEvent(offset int64) string { return strconv.FormatInt(offset, 10) }

// CommandName returns the name of a command, which is also the input of its job.
func CommandName(id string, to event.Address) string { return id + "#" + to.String() }

// nameOf returns the name of a dead letter's command.
func nameOf(letter record.DeadLetter) string {
	return CommandName(letter.CommandID, letter.Stream.In(letter.Aggregate))
}

func droppedKey(reactor, name string) []byte { return []byte(reactor + droppedSeparator + name) }

func droppedEventKey(reactor string, offset int64) []byte {
	return droppedKey(reactor, droppedEvent(offset))
}

// dropEvent returns the record for the drop of a dead-lettered event.
func (p topicPartition) dropEvent(reactor string, ptr pointer, job jobs.Subject) *kgo.Record {
	return p.drop(droppedEventKey(reactor, ptr.Offset), droppedValue{DeadLetteredAt: &ptr.DeadLetteredAt, Job: job})
}

func (p topicPartition) drop(key []byte, dropped droppedValue) *kgo.Record {
	dropped.Format = format
	dropped.DroppedAt = time.Now().UTC()
	value, _ := json.Marshal(dropped) // the times are current, or were read from JSON
	return p.record(key, value)
}

// dropPartitionOf returns the partition that records the drop of a dead-lettered command.
func dropPartitionOf(prefix string, letter record.DeadLetter) topicPartition {
	source := letter.Cause.Event
	return topicPartition{topology.TopicsOf(prefix, source.Aggregate).DeadLetters, source.Partition}
}

// droppedCommandRecord returns the record for the drop of a dead-lettered command.
func droppedCommandRecord(prefix string, letter record.DeadLetter) *kgo.Record {
	command := deadCommandOf(letter)
	command.Dropped = true
	value := droppedValue{Command: &command, Job: commandSubject(letter)}
	return dropPartitionOf(prefix, letter).drop(droppedKey(letter.Cause.Reactor, value.Job.Input), value)
}

// droppedEventRecord returns the record which says that an operator has dropped an event for a reactor.
func droppedEventRecord(prefix, reactor string, e *event.Envelope) *kgo.Record {
	partition := topicPartition{topology.TopicsOf(prefix, e.Address().Log()).DeadLetters, e.Partition}
	return partition.drop(droppedEventKey(reactor, e.Offset), droppedValue{Job: jobs.SubjectOf(e)})
}

// droppedSet contains the drops in a partition, by the names of what was dropped.
type droppedSet map[string]droppedValue

// apply adds or removes a drop. A value that cannot be read still counts as a drop.
func (s droppedSet) apply(name string, value []byte) {
	if value == nil {
		delete(s, name)
		return
	}

	var decoded droppedValue
	_ = parse(value, &decoded, &decoded.Format)
	s[name] = decoded
}

// contains reports whether an event or a command has been dropped.
func (s droppedSet) contains(name string) bool {
	_, found := s[name]
	return found
}

// coversEvent reports whether a dead-lettered event has been dropped.
func (s droppedSet) coversEvent(ptr pointer) bool {
	deadLetteredAt := s[droppedEvent(ptr.Offset)].DeadLetteredAt
	return deadLetteredAt != nil && deadLetteredAt.Equal(ptr.DeadLetteredAt)
}

// coversCommand reports whether a dead-lettered command has been dropped. An unverified command also counts as dropped
// if its event does.
func (s droppedSet) coversCommand(letter record.DeadLetter) bool {
	return s.contains(nameOf(letter)) || (letter.Unverified && s.contains(droppedEvent(letter.Cause.Event.Offset)))
}

// removeLost removes and returns the drops from before a loss of events that concern the offsets from firstNew on.
// Other events have these offsets now.
func (s droppedSet) removeLost(lostAt time.Time, firstNew int64) (names []string) {
	for name, dropped := range s {
		offset, _ := strconv.ParseInt(name, 10, 64) // the name of a command is no number
		if dropped.Command != nil {
			offset = dropped.Command.Event.Offset
		}

		if dropped.DroppedAt.Before(lostAt) && offset >= firstNew {
			names = append(names, name)
			delete(s, name)
		}
	}

	return names
}

// commands returns the dropped commands, ordered by their names.
func (s droppedSet) commands() (commands []consumerinfo.DeadCommand) {
	for _, name := range slices.Sorted(maps.Keys(s)) {
		if command := s[name].Command; command != nil {
			commands = append(commands, *command)
		}
	}

	return commands
}

// countCommandsFrom returns the number of dropped commands whose events have at least the given offset.
func (s droppedSet) countCommandsFrom(offset int64) (count int) {
	for _, dropped := range s {
		if dropped.Command != nil && dropped.Command.Event.Offset >= offset {
			count++
		}
	}

	return count
}

// eventOffsets returns the offsets of the dropped events, in order.
func (s droppedSet) eventOffsets() (offsets []int64) {
	for name := range s {
		if offset, err := strconv.ParseInt(name, 10, 64); err == nil {
			offsets = append(offsets, offset)
		}
	}

	slices.Sort(offsets)
	return offsets
}
