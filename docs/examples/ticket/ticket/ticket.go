// Package ticket defines the aggregate of a help desk's tickets.
package ticket

import (
	"embed"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/schemas"

	ticketv1 "example.com/shop/ticket/v1"
)

// Schema has the schema, whose comments appear in the API's documentation.
//
//go:embed v1/*.proto
var Schema embed.FS

// Policies let users open, close and read their own tickets.
//
//go:embed ticket.cedar
var Policies string

// Decider decides commands and folds events. It is pure: the clock and the IDs come with the command.
var Decider = decider.Decider[proto.Message, proto.Message, *ticketv1.State]{
	Initial: func() *ticketv1.State { return &ticketv1.State{} },
	Decide:  decide,
	Evolve:  evolve,
}

func decide(c decider.Command[proto.Message], s *ticketv1.State) ([]proto.Message, error) {
	switch body := c.Body.(type) {
	case *ticketv1.Open:
		if c.Version > 0 {
			return nil, event.Reject("ticket_exists", "ticket %s already exists", c.Stream)
		}
		if old := body.GetReplaces(); old != "" && event.CheckStreamID(old) != nil { // a reactor sends a command to it
			return nil, event.Reject("ticket_unknown", "%q is not a valid ticket ID", old)
		}
		return []proto.Message{&ticketv1.Opened{Subject: body.GetSubject(), Customer: body.GetCustomer(), Replaces: body.GetReplaces(), Until: body.GetUntil()}}, nil
	case *ticketv1.Close:
		if c.Version == 0 {
			return nil, event.Reject("ticket_unknown", "there is no ticket %s", c.Stream)
		}
		if s.GetClosed() { // a reactor and a deadline may both have sent it
			return nil, nil
		}
		return []proto.Message{&ticketv1.Closed{}}, nil
	}
	return nil, fmt.Errorf("%w: a ticket has no command %T", event.ErrUnknownType, c.Body)
}

// evolve returns a new state, because the old one may be in use.
func evolve(s *ticketv1.State, e proto.Message) *ticketv1.State {
	switch e := e.(type) {
	case *ticketv1.Opened:
		return &ticketv1.State{Subject: e.GetSubject(), Customer: e.GetCustomer(), Until: e.GetUntil()}
	case *ticketv1.Closed: // without Until, so the deadline is gone
		return &ticketv1.State{Subject: s.GetSubject(), Customer: s.GetCustomer(), Closed: true}
	}
	return s
}

// Spec registers the aggregate.
var Spec = decider.Spec[proto.Message, proto.Message, *ticketv1.State]{
	Name: "ticket", Plural: "tickets", Decider: Decider,
	Fingerprint: 1, // raise it when evolve changes, to discard older snapshots
	Codec: schemas.NewCodec(1,
		schemas.NewRegistry(schemas.Current(&ticketv1.Open{}), schemas.Current(&ticketv1.Close{})),
		schemas.NewRegistry(schemas.Current(&ticketv1.Opened{}), schemas.Current(&ticketv1.Closed{})),
		&ticketv1.State{}),
	Commands: []decider.CommandType{
		{Type: "ticket.v1.Open", Name: "open", Public: true, Summary: "Open a ticket.", Example: `{"subject":"The printer is on fire","customer":"ada"}`},
		{Type: "ticket.v1.Close", Name: "close", Public: true, Summary: "Close an open ticket."},
	},
	// For policies: a ticket belongs to its customer.
	Attributes: func(s *ticketv1.State) map[string]any { return map[string]any{"owner": s.GetCustomer()} },
	Owner: func(command proto.Message) string {
		open, _ := command.(*ticketv1.Open)
		return open.GetCustomer()
	},
}
