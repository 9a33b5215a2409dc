package consumerinfo

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Pending is the unfinished work of a consumer. A backup stores it as JSON. Its positions refer to the events
// topics, not to commands.
type Pending struct {
	// Offsets contains the first unread event of each partition. It is empty if the consumer has never run.
	Offsets []event.Position `json:"offsets"`
	// Events are earlier events that the consumer has not finished.
	Events []PendingEvent `json:"events,omitempty"`
	// Dropped are the events that an operator has dropped.
	Dropped []event.Position `json:"dropped,omitempty"`
	// DroppedInputs names further dropped events by their idempotency keys. A subscriber's drops outlast its positions.
	DroppedInputs []string `json:"droppedInputs,omitempty"`
	// Replays are the ranges of events that are read again after a seek.
	Replays []ReplayRange `json:"replays,omitempty"`
	// DeadCommands are the dead-lettered commands of a reactor that only an operator may send again, or has
	// dropped.
	DeadCommands []DeadCommand `json:"deadCommands,omitempty"`

	// HasLostPosition is true if the consumer has run, but has lost its offsets, and waits for an operator.
	HasLostPosition bool `json:"-"`
	// Omissions describes the work that could not be determined, as phrases such as "the position of X".
	Omissions []string `json:"-"`
}

// HasNeverRun reports whether the consumer has no progress at all.
func (p Pending) HasNeverRun() bool { return len(p.Offsets) == 0 && len(p.Events) == 0 }

// Next returns the offset of the first unread event in the partition of a position. ok is false if there is none.
func (p Pending) Next(partition event.Position) (offset int64, ok bool) {
	for _, next := range p.Offsets {
		if PartitionOf(next) == PartitionOf(partition) {
			return next.Offset, true
		}
	}

	return 0, false
}

// PartitionOf returns the position with the offset 0, which stands for the whole partition in the keys of maps.
func PartitionOf(at event.Position) event.Position {
	return event.Position{Aggregate: at.Aggregate, Partition: at.Partition}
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
	return PartitionOf(at) == PartitionOf(r.First) && r.First.Offset <= at.Offset && at.Offset < r.End
}

// DeadCommand is a dead-lettered command of a reactor. Rejection, ReadAgain and Unverified are those of
// record.DeadLetter.
type DeadCommand struct {
	Event event.Position `json:"event"`
	PendingCommand
	// Tenant and Aggregate complete the address of the command's stream.
	Tenant    string `json:"tenant,omitempty"`
	Aggregate string `json:"aggregate"`

	Rejection  string `json:"rejection,omitempty"`
	ReadAgain  bool   `json:"readAgain,omitempty"`
	Unverified bool   `json:"unverified,omitempty"`
	// Dropped is true if an operator has dropped the command.
	Dropped bool `json:"dropped,omitempty"`
}

// PendingEvent is an event that a consumer has read, but not finished.
type PendingEvent struct {
	Event event.Position `json:"event"`
	// IsDue is true if a subscriber will handle the event without an operator.
	IsDue bool `json:"due,omitempty"`
	// IsBlocked is true if the event only waits for a dead event of its stream.
	IsBlocked bool `json:"blocked,omitempty"`
	// IsReplay is true if the consumer has read the event again.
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
	// Count and Others are those of wire.Cause.
	Count  int    `json:"count"`
	Others string `json:"others,omitempty"`
}

// Read calls visit once for each record of the unfinished work that is before end, in the same partition. If the
// consumer has no offset there, all records count.
func (p Pending) Read(ctx context.Context, system System, end event.Position, visit func(*kgo.Record) error) error {
	topic := system.Topics(end.Aggregate).Events
	unread := partitionlog.Span{Topic: topic, Partition: end.Partition, To: end.Offset}
	unread.From, _ = p.Next(end)
	if err := partitionlog.Read(ctx, system.Client, unread, nil, visit); err != nil {
		return err
	}

	var offsets []int64
	for _, pending := range p.Events {
		if PartitionOf(pending.Event) == PartitionOf(end) && pending.Event.Offset < min(unread.From, unread.To) {
			offsets = append(offsets, pending.Event.Offset)
		}
	}

	if len(offsets) == 0 {
		return nil
	}

	slices.Sort(offsets)
	records, err := partitionlog.Existing(ctx, system.Admin(), system.Kafka, topic, end.Partition, offsets)
	if err != nil {
		return err
	}

	for _, offset := range slices.Sorted(maps.Keys(records)) {
		if err := visit(records[offset]); err != nil {
			return err
		}
	}

	return nil
}
