package main

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/shop/desk"
	"example.com/shop/device"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/cqrsflowtest"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/query"

	devicev1 "example.com/shop/device/v1"
	"example.com/shop/ticket"

	ticketv1 "example.com/shop/ticket/v1"
)

var sent = make(chan string, 100)

func TestMain(m *testing.M) {
	desk.Send = func(_ context.Context, id, _ string) error { sent <- id; return nil }
	cqrsflowtest.Main(m, cqrsflow.Config{}, parts...)
}

func TestSurvey(t *testing.T) {
	tickets := cqrsflowtest.Client(t, ticket.Aggregate)
	for _, command := range []proto.Message{
		&ticketv1.Open{Subject: "The door squeaks", Customer: "eve"},
		&ticketv1.Close{},
	} {
		if _, err := tickets.Do(t.Context(), "t-4", command); err != nil {
			t.Fatal(err)
		}
	}

	for id := ""; !strings.HasPrefix(id, "ticket/t-4/2@"); {
		select {
		case id = <-sent:
		case <-time.After(time.Minute):
			t.Fatal("no mail was sent")
		}
	}
}

func TestBusiest(t *testing.T) {
	system := cqrsflowtest.Start(t)
	tickets := cqrsflowtest.Client(t, ticket.Aggregate)
	opened, err := tickets.Do(t.Context(), "t-1", &ticketv1.Open{Subject: "The printer is on fire", Customer: "ada"})
	if err != nil {
		t.Fatal(err)
	}

	got, err := cqrsflow.RunQuery(t.Context(), system.App, desk.Busiest, query.After(opened.Position))
	// The position says nothing about the tickets of other tests.
	if err != nil || !slices.Contains(got.Items, desk.Customer{Customer: "ada", Tickets: 1}) {
		t.Errorf("customers with open tickets: %+v, %v", got, err)
	}
}

func TestSearch(t *testing.T) {
	opened, err := cqrsflowtest.Client(t, ticket.Aggregate).Do(t.Context(), "t-3", &ticketv1.Open{
		Subject:  "The coffee machine leaks",
		Customer: "cleo",
	})
	if err != nil {
		t.Fatal(err)
	}

	var found []event.StreamID
	for row, err := range cqrsflowtest.Read(t, ticket.Aggregate).List(t.Context(), query.Search("coffee mach"),
		query.After(opened.Position)) {
		if err != nil {
			t.Fatal(err)
		}

		found = append(found, row.ID)
	}

	if !slices.Equal(found, []event.StreamID{"t-3"}) {
		t.Errorf("the search finds %v", found)
	}
}

// Of two devices with the same serial number, the second is withdrawn.
func TestSerialNumber(t *testing.T) {
	devices := cqrsflowtest.Client(t, device.Aggregate)
	for _, tc := range []struct {
		id     event.StreamID
		answer string
	}{{"d-1", "device.v1.Claimed"}, {"d-2", "device.v1.Withdrawn"}} {
		_, last, err := devices.Await(t.Context(), tc.id, &devicev1.Register{
			SerialNumber: "XJ-900",
			ModelName:    "Laser printer",
		}, []string{"device.v1.Claimed", "device.v1.Withdrawn"})
		if err != nil || last.Events[0].Type != tc.answer {
			t.Fatalf("%s: %+v, %v", tc.id, last, err)
		}
		if tc.id == "d-1" {
			continue
		}

		if got, err := cqrsflowtest.Read(t, device.Aggregate).State(t.Context(), tc.id,
			query.After(last.Position)); err != nil || got.State.DuplicateOf != "d-1" {
			t.Errorf("the duplicate is %+v, %v", got, err)
		}
	}
}

// The reactor closes the ticket that is replaced.
func TestReplacement(t *testing.T) {
	tickets := cqrsflowtest.Client(t, ticket.Aggregate)
	if _, err := tickets.Do(t.Context(), "t-5", &ticketv1.Open{Subject: "The lift is stuck"}); err != nil {
		t.Fatal(err)
	}

	_, closed, err := tickets.Await(t.Context(), "t-6", &ticketv1.Open{
		Subject:  "It still is",
		Replaces: "t-5",
	}, []string{"ticket.v1.Closed"})
	if err != nil {
		t.Fatal(err)
	}

	if old, err := tickets.State(closed); err != nil || closed.Stream != "t-5" || !old.GetClosed() {
		t.Errorf("%s is %v, %v", closed.Stream, old, err)
	}
}
