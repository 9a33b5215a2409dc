package reactors

import (
	"encoding/json"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/topology"
)

// An event or a command that an operator has dropped stays dropped in a replay. So a record of the drop remains in the
// dead-letter topic, in the partition of the event.

// droppedSeparator follows the reactor's name in the key of such a record. The name of what was dropped follows it.
const droppedSeparator = "-"

// droppedValue is the JSON value of such a record.
type droppedValue struct {
	Format    int       `json:"format"`
	DroppedAt time.Time `json:"droppedAt"`
}

// droppedEvent returns the name of the event at an offset.
func droppedEvent(offset int64) string { return strconv.FormatInt(offset, 10) }

// droppedCommand returns the name of a command.
func droppedCommand(id string, to event.Address) string { return id + "#" + to.String() }

func droppedKey(reactor, name string) []byte { return []byte(reactor + droppedSeparator + name) }

// drop returns the record of a drop.
func (p topicPartition) drop(reactor, name string) *kgo.Record {
	value, _ := json.Marshal(droppedValue{Format: format, DroppedAt: time.Now().UTC()}) // the current time cannot fail
	return p.record(droppedKey(reactor, name), value)
}

// DroppedRecord returns the record which says that an operator has dropped an event for a reactor.
func DroppedRecord(prefix, reactor string, e *event.Envelope) *kgo.Record {
	partition := topicPartition{topology.TopicsOf(prefix, e.Address().Log()).DeadLetters, e.Partition}
	return partition.drop(reactor, droppedEvent(e.Offset))
}

// droppedSet contains the times of the drops in a partition, by the names of what was dropped.
type droppedSet map[string]time.Time

// apply adds or removes a drop. It ignores a value that cannot be read, because the processor still holds the commands.
func (s droppedSet) apply(name string, value []byte) {
	var decoded droppedValue
	if parse(value, &decoded, &decoded.Format) != nil {
		delete(s, name)
		return
	}

	s[name] = decoded.DroppedAt
}

// contains reports whether an event, or one of its commands, has been dropped. A drop does not apply to a later event,
// which has taken the place of the dropped one after a loss of data.
func (s droppedSet) contains(name string, e *event.Recorded) bool {
	droppedAt, found := s[name]
	return found && e.RecordedTime.Sub(droppedAt) <= event.MaxClockSkew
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
