package runner

import "github.com/cqrsflow/cqrsflow/event"

// Pending is the unfinished work of a reactor or subscriber, as a backup records it. Its positions refer to the events
// topics, not to commands.
type Pending struct {
	// Offsets contains the first unread event of each partition. It is empty if the consumer has never run.
	Offsets []event.Position `json:"offsets"`
	// Events are earlier events that the consumer has not finished.
	Events []PendingEvent `json:"events,omitempty"`
	// Dropped are the events that an operator has dropped for a subscriber.
	Dropped []event.Position `json:"dropped,omitempty"`
	// WasMoved is true if a seek has moved a subscriber, so that its unfinished events may be replays.
	WasMoved bool `json:"moved,omitempty"`
}

// PendingEvent is an event that a consumer has read, but not finished.
type PendingEvent struct {
	Event event.Position `json:"event"`
	// IsDue is true if a subscriber will handle the event without an operator: it waits, or its retry has begun.
	IsDue bool `json:"due,omitempty"`
	// Commands contains the commands of a reactor that are still missing. Nil means all of them.
	Commands []PendingCommand `json:"commands,omitempty"`
}

// PendingCommand is a command that a reactor has sent, and must derive again after a restore. Its ID names only a
// position among the commands of its event. The other fields show whether the restored release has the same command
// there. They omit the tenant and the aggregate type, which a restore can change.
type PendingCommand struct {
	ID     string         `json:"id"`
	Type   string         `json:"type"`
	Stream event.StreamID `json:"stream"`
	// Count is the number of commands of this type that the event has caused.
	Count int `json:"count"`
}
