// Package device defines the aggregates of devices and of their serial numbers.
package device

import (
	"embed"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"

	devicev1 "example.com/shop/device/v1"
)

// Schema contains the .proto files, whose comments appear in the API's documentation.
//
//go:embed v1/*.proto
var Schema embed.FS

// Aggregate is the aggregate of devices.
var Aggregate = decider.New[*devicev1.Device]("device",
	decider.Handle(register, decider.Example(`{"serialNumber":"XJ-900","modelName":"Laser printer"}`)),
	decider.Handle(withdraw, decider.Internal),
	decider.Apply(func(s *devicev1.Device, e *devicev1.Registered) {
		s.SerialNumber = e.SerialNumber
		s.ModelName = e.ModelName
		s.WarrantyUntil = e.WarrantyUntil
	}),
	decider.Apply(func(s *devicev1.Device, e *devicev1.Withdrawn) { s.DuplicateOf = e.DuplicateOf }))

func register(c decider.CommandInfo, _ *devicev1.Device, cmd *devicev1.Register) (decider.Events, error) {
	if c.Version > 0 {
		return nil, event.Reject("device_exists", "device %s already exists", c.Stream)
	}
	if event.CheckStreamID(cmd.SerialNumber) != nil { // the number becomes a stream ID
		return nil, event.Reject("serial_number_invalid", "%q is not a valid serial number", cmd.SerialNumber)
	}

	return decider.Events{
		&devicev1.Registered{
			SerialNumber:  cmd.SerialNumber,
			ModelName:     cmd.ModelName,
			WarrantyUntil: cmd.WarrantyUntil,
		},
	}, nil
}

func withdraw(c decider.CommandInfo, s *devicev1.Device, cmd *devicev1.Withdraw) (decider.Events, error) {
	if c.Version == 0 {
		return nil, event.Reject("device_unknown", "there is no device %s", c.Stream)
	}
	if s.DuplicateOf != "" { // the command was sent again
		return nil, nil
	}

	return decider.Events{&devicev1.Withdrawn{DuplicateOf: cmd.DuplicateOf}}, nil
}
