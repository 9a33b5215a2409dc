package runner

import "github.com/cqrsflow/cqrsflow/event"

// Pending is the unfinished work of a reactor or subscriber, as a backup records it. Its positions refer to the events
// topics, not to commands.
type Pending struct {
	// Offsets contains the first unread event of each partition. It is empty if the consumer has never run.
	Offsets []event.Position `json:"offsets"`
	// Events are earlier events that the consumer has not finished.
	Events []PendingEvent `json:"events,omitempty"`
}

// PendingEvent is an event that a consumer has read, but not finished.
type PendingEvent struct {
	Event event.Position `json:"event"`
	// Commands contains the IDs of a reactor's commands that are still missing. Nil means all of them.
	Commands []string `json:"commands,omitempty"`
}
