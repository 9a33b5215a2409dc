package runner

import (
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/wire"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Pending is the unfinished work of a reactor or subscriber, as a backup records it. Its positions refer to the events
// topics, not to commands.
type Pending struct {
	// Offsets contains the first unread event of each partition. It is empty if the consumer has never run.
	Offsets []event.Position `json:"offsets"`
	// Events are earlier events that the consumer has not finished.
	Events []PendingEvent `json:"events,omitempty"`
	// Dropped are the events that an operator has dropped.
	Dropped []event.Position `json:"dropped,omitempty"`
	// Replays are the ranges of events whose commands are marked as replays.
	Replays []ReplayRange `json:"replays,omitempty"`
	// DeadCommands are the dead-lettered commands of a reactor that only an operator may send again, or has
	// dropped.
	DeadCommands []DeadCommand `json:"deadCommands,omitempty"`
}

// ReplayRange contains the events of a partition from the position First up to, but not including, the offset End.
type ReplayRange struct {
	First event.Position `json:"first"`
	End   int64          `json:"end"`
}

// AddReplay adds the range of the last seek in a partition, unless that range is empty.
func (p *Pending) AddReplay(log string, partition int32, last topology.Seek) {
	if last.First < last.From {
		first := event.Position{Aggregate: log, Partition: partition, Offset: last.First}
		p.Replays = append(p.Replays, ReplayRange{First: first, End: last.From})
	}
}

// Contains reports whether the range contains an event.
func (r ReplayRange) Contains(at event.Position) bool {
	isInPartition := at.Aggregate == r.First.Aggregate && at.Partition == r.First.Partition
	return isInPartition && r.First.Offset <= at.Offset && at.Offset < r.End
}

// DeadCommand is a dead-lettered command of a reactor. Replay, Hold and Unverified are those of record.DeadLetter.
type DeadCommand struct {
	Event event.Position `json:"event"`
	PendingCommand
	// Tenant and Aggregate complete the address of the command's stream.
	Tenant    string `json:"tenant,omitempty"`
	Aggregate string `json:"aggregate"`

	Replay     wire.Replay `json:"replay,omitempty"`
	Hold       wire.Hold   `json:"hold,omitempty"`
	Unverified bool        `json:"unverified,omitempty"`
	// Dropped is true if an operator has dropped the command.
	Dropped bool `json:"dropped,omitempty"`
}

// PendingEvent is an event that a consumer has read, but not finished.
type PendingEvent struct {
	Event event.Position `json:"event"`
	// IsDue is true if a subscriber will handle the event without an operator: it waits, or its retry has begun.
	IsDue bool `json:"due,omitempty"`
	// IsReplay is true if a reactor's commands for the event are marked as a replay.
	IsReplay bool `json:"replay,omitempty"`
	// Commands contains the commands of a reactor that are still missing. Nil means all of them.
	Commands []PendingCommand `json:"commands,omitempty"`
}

// PendingCommand is a command that a reactor has sent, and must derive again after a restore. Its ID names only a
// position among its event's commands to the stream. The other fields show whether the restored release has the same
// command there. They omit the tenant and the aggregate type, which a restore can change.
type PendingCommand struct {
	ID     string         `json:"id"`
	Type   string         `json:"type"`
	Stream event.StreamID `json:"stream"`
	// Count is the number of commands of this type that the event has caused.
	Count int `json:"count"`
}
