package desk

import (
	"iter"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/event"

	devicev1 "example.com/shop/device/v1"
	ticketv1 "example.com/shop/ticket/v1"
)

// Setup is a reactor that opens a ticket for each task that a new device needs. It waits for Claimed, so that a
// duplicate device gets no tickets.
var Setup = reactor.Spec{Name: "device_setup", BeginAt: consumers.End, On: []reactor.Handler{
	reactor.OnEach(openSetupTickets),
}}

func openSetupTickets(_ *event.Recorded, claimed *devicev1.Claimed) iter.Seq2[event.StreamID, *ticketv1.Open] {
	return func(yield func(event.StreamID, *ticketv1.Open) bool) {
		for _, task := range []string{"label", "install"} {
			id := event.StreamID(task + "-" + claimed.Device)
			if !yield(id, &ticketv1.Open{Subject: "Please " + task + " " + claimed.Device, Customer: "office"}) {
				return
			}
		}
	}
}
