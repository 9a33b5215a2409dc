package main

import (
	"testing"
	"time"

	"example.com/shop/device"
	"example.com/shop/ticket"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/cqrsflowtest"

	devicev1 "example.com/shop/device/v1"
	ticketv1 "example.com/shop/ticket/v1"
)

var start = time.Date(2027, time.January, 1, 9, 0, 0, 0, time.UTC)

func TestTheSecondDeviceIsWithdrawn(t *testing.T) {
	mem := cqrsflowtest.InMemory(t, start, parts...)
	printer := &devicev1.Register{SerialNumber: "XJ-900", ModelName: "Laser printer"}

	mem.Send(device.Aggregate, "d-1", printer)
	mem.Send(device.Aggregate, "d-2", printer)

	if got := mem.State(device.Aggregate, "d-2"); got.DuplicateOf != "d-1" {
		t.Errorf("got %v, want a duplicate of d-1", got)
	}
}

func TestATicketClosesAfterAMonth(t *testing.T) {
	mem := cqrsflowtest.InMemory(t, start, parts...)
	until := start.AddDate(0, 1, 0)
	mem.Send(ticket.Aggregate, "t-1", &ticketv1.Open{Subject: "Who has my cup?", Until: timestamppb.New(until)})

	mem.AdvanceTo(start.AddDate(1, 0, 0))

	if surveys := mem.Delivered("surveys"); len(surveys) != 1 || !surveys[0].Time.Equal(until) {
		t.Errorf("got %v, want one survey after a month", surveys)
	}
}
