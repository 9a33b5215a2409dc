package device

import (
	"github.com/cqrsflow/cqrsflow/decider"

	devicev1 "example.com/shop/device/v1"
)

// Serial gives each serial number to the first device that claims it. The serial number is the stream ID, so all claims
// for one number are decided one after the other.
var Serial = decider.New[*devicev1.Serial]("serial",
	decider.Handle(claim, decider.Internal),
	decider.Apply(func(s *devicev1.Serial, e *devicev1.Claimed) { s.Device = e.Device }),
	decider.Refusal[*devicev1.Refused]())

func claim(_ decider.CommandInfo, s *devicev1.Serial, cmd *devicev1.Claim) (decider.Events, error) {
	switch s.Device {
	case cmd.Device: // the claim was sent again
		return nil, nil
	case "":
		return decider.Events{&devicev1.Claimed{Device: cmd.Device}}, nil
	}

	// This is an event instead of a rejection, because a reactor must handle it.
	return decider.Events{&devicev1.Refused{Device: cmd.Device, TakenBy: s.Device}}, nil
}
