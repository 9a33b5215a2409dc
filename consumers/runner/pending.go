package runner

import "github.com/cqrsflow/cqrsflow/event"

// Pending is what a consumer has not done yet, as a backup records it. Its positions are those of events.
type Pending struct {
	// Offsets has the first event of each partition that it has not read. It is empty if the consumer has never run.
	Offsets []event.Position `json:"offsets"`
	// Events are earlier ones that are not done.
	Events []PendingEvent `json:"events,omitempty"`
}

// PendingEvent is an event that a consumer has read, but not finished. For a reactor, Commands has the IDs of the
// commands that are missing; nil means all.
type PendingEvent struct {
	Event    event.Position `json:"event"`
	Commands []string       `json:"commands,omitempty"`
}
