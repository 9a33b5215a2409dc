package desk

import (
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/event"

	ticketv1 "example.com/shop/ticket/v1"
)

// Replacements is a reactor that closes a ticket when a new ticket replaces it. It ignores events from before its first
// start.
var Replacements = reactor.Spec{Name: "replacements", BeginAt: consumers.End, On: []reactor.Handler{
	reactor.Handle(func(_ *event.Recorded, opened *ticketv1.Opened) (event.StreamID, *ticketv1.Close) {
		if opened.GetReplaces() == "" {
			return "", nil // Without a command, nothing is sent.
		}

		return event.StreamID(opened.GetReplaces()), &ticketv1.Close{}
	}),
}}
