package device_test

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/decider/decidertest"

	"example.com/shop/device"
	devicev1 "example.com/shop/device/v1"
)

func TestDevice(t *testing.T) {
	var registered, withdrawn proto.Message = &devicev1.Registered{
		SerialNumber: "XJ-900",
		ModelName:    "printer",
	}, &devicev1.Withdrawn{DuplicateOf: "d-1"}
	decidertest.Given(t, device.Aggregate).When(&devicev1.Register{
		SerialNumber: "XJ-900",
		ModelName:    "printer",
	}).Then(registered)
	decidertest.Given(t, device.Aggregate).When(&devicev1.Register{SerialNumber: "no ID"}).
		ThenRejected("serial_number_invalid")
	decidertest.Given(t, device.Aggregate, registered).When(&devicev1.Register{}).ThenRejected("device_exists")
	decidertest.Given(t, device.Aggregate, registered).When(&devicev1.Withdraw{DuplicateOf: "d-1"}).Then(withdrawn).
		ThenState(&devicev1.Device{SerialNumber: "XJ-900", ModelName: "printer", DuplicateOf: "d-1"})
	decidertest.Given(t, device.Aggregate, registered, withdrawn).When(&devicev1.Withdraw{DuplicateOf: "d-1"}).Then()
	decidertest.Given(t, device.Aggregate).When(&devicev1.Withdraw{}).ThenRejected("device_unknown")
}

func TestSerial(t *testing.T) {
	claimed := &devicev1.Claimed{Device: "d-1"}
	decidertest.Given(t, device.Serial).When(&devicev1.Claim{Device: "d-1"}).Then(claimed)
	decidertest.Given(t, device.Serial, claimed).When(&devicev1.Claim{Device: "d-1"}).Then()
	decidertest.Given(t, device.Serial, claimed).When(&devicev1.Claim{Device: "d-2"}).
		Then(&devicev1.Refused{Device: "d-2", TakenBy: "d-1"}).
		ThenState(&devicev1.Serial{Device: "d-1"})
}
