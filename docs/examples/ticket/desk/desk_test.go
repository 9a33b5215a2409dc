package desk_test

import (
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/consumers/projection/projectiontest"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"

	"example.com/shop/desk"
	devicev1 "example.com/shop/device/v1"
	ticketv1 "example.com/shop/ticket/v1"
)

func TestOpenTickets(t *testing.T) {
	const count = "SELECT customer, tickets FROM open_tickets"
	projectiontest.Given(t, desk.OpenTickets).
		When("t-1", &ticketv1.Opened{Customer: "ada"}).
		When("t-2", &ticketv1.Opened{Customer: "ada"}).
		When("t-3", &ticketv1.Opened{Customer: "bea"}).
		Then(count, "ada, 2", "bea, 1").
		When("t-3", &ticketv1.Closed{}).
		Then(count, "ada, 2")
}

func TestReactors(t *testing.T) {
	claim := desk.Serials.Causes("d-1", &devicev1.Registered{SerialNumber: "XJ-900"})
	if len(claim) != 1 || claim[0].Stream != "XJ-900" || !proto.Equal(claim[0].Body, &devicev1.Claim{Device: "d-1"}) {
		t.Errorf("a new device causes %v", claim)
	}

	if none := desk.Replacements.Causes("t-2", &ticketv1.Opened{}); len(none) > 0 {
		t.Errorf("a ticket that replaces none causes %v", none)
	}

	got := desk.Replacements.Causes("t-2", &ticketv1.Opened{Replaces: "t-1"})
	if len(got) != 1 || got[0].Stream != "t-1" || !proto.Equal(got[0].Body, &ticketv1.Close{}) {
		t.Errorf("the replacement causes %v", got)
	}
}

func TestSetupOpensATicketForEachTask(t *testing.T) {
	want := []reactor.Caused{
		{Stream: "label-d-1", Body: &ticketv1.Open{Subject: "Please label d-1", Customer: "office"}},
		{Stream: "install-d-1", Body: &ticketv1.Open{Subject: "Please install d-1", Customer: "office"}},
	}

	got := desk.Setup.Causes("XJ-900", &devicev1.Claimed{Device: "d-1"})
	isSame := func(a, b reactor.Caused) bool { return a.Stream == b.Stream && proto.Equal(a.Body, b.Body) }
	if !slices.EqualFunc(got, want, isSame) {
		t.Errorf("a claimed serial number causes %v, want %v", got, want)
	}
}
