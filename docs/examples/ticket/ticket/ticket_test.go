package ticket_test

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/decider/decidertest"

	"example.com/shop/ticket"
	ticketv1 "example.com/shop/ticket/v1"
)

func TestTicket(t *testing.T) {
	var opened, closed proto.Message = &ticketv1.Opened{Subject: "fire"}, &ticketv1.Closed{}
	decidertest.Given(t, ticket.Aggregate).When(&ticketv1.Open{Subject: "fire"}).Then(opened)
	decidertest.Given(t, ticket.Aggregate, opened).When(&ticketv1.Open{}).ThenRejected("ticket_exists")
	decidertest.Given(t, ticket.Aggregate).When(&ticketv1.Open{Replaces: "no ID"}).ThenRejected("ticket_unknown")
	decidertest.Given(t, ticket.Aggregate, opened).When(&ticketv1.Close{}).Then(closed).
		ThenState(&ticketv1.State{Subject: "fire", Closed: true})
	decidertest.Given(t, ticket.Aggregate, opened, closed).When(&ticketv1.Close{}).Then()
	decidertest.Given(t, ticket.Aggregate).When(&ticketv1.Close{}).ThenRejected("ticket_unknown")
}
