package desk

import (
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/event"

	devicev1 "example.com/shop/device/v1"
)

// Serials is a reactor that keeps serial numbers unique. It claims the number of a new device, and withdraws the
// device if another device already has the number.
var Serials = reactor.Spec{Name: "serial_numbers", BeginAt: consumers.Start, On: []reactor.Handler{
	reactor.Handle(func(e *event.Recorded, registered *devicev1.Registered) (event.StreamID, *devicev1.Claim) {
		return event.StreamID(registered.GetSerialNumber()), &devicev1.Claim{Device: string(e.Stream)}
	}),
	reactor.Handle(func(_ *event.Recorded, refused *devicev1.Refused) (event.StreamID, *devicev1.Withdraw) {
		return event.StreamID(refused.GetDevice()), &devicev1.Withdraw{DuplicateOf: refused.GetTakenBy()}
	}),
}}
