// Package ticket defines the aggregate of a help desk's tickets.
package ticket

import (
	"embed"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"

	ticketv1 "example.com/shop/ticket/v1"
)

// Schema contains the .proto files, whose comments appear in the API's documentation.
//
//go:embed v1/*.proto
var Schema embed.FS

// Policies let users open, close and read their own tickets.
//
//go:embed ticket.cedar
var Policies string

// Aggregate has a handler for each command and each event. They are pure: the clock and the IDs come with the command.
var Aggregate = decider.New[*ticketv1.State]("ticket",
	decider.Handle(open, decider.Example(`{"subject":"The printer is on fire","customer":"ada"}`)),
	decider.Handle(shut),
	decider.Apply(opened), decider.Apply(closed),
	// For policies: a ticket belongs to its customer.
	decider.Relation("owner", (*ticketv1.State).GetCustomer),
	decider.Assigns("owner", (*ticketv1.Open).GetCustomer))

func open(c decider.CommandInfo, _ *ticketv1.State, cmd *ticketv1.Open) (decider.Events, error) {
	if c.Version > 0 {
		return nil, event.Reject("ticket_exists", "ticket %s already exists", c.Stream)
	}
	if cmd.Replaces != "" && event.CheckStreamID(cmd.Replaces) != nil { // a reactor sends a command to it
		return nil, event.Reject("ticket_unknown", "%q is not a valid ticket ID", cmd.Replaces)
	}

	return decider.Events{
		&ticketv1.Opened{Subject: cmd.Subject, Customer: cmd.Customer, Replaces: cmd.Replaces, Until: cmd.Until},
	}, nil
}

func shut(c decider.CommandInfo, s *ticketv1.State, _ *ticketv1.Close) (decider.Events, error) {
	if c.Version == 0 {
		return nil, event.Reject("ticket_unknown", "there is no ticket %s", c.Stream)
	}
	if s.Closed { // a reactor and a deadline may both have sent it
		return nil, nil
	}

	return decider.Events{&ticketv1.Closed{}}, nil
}

func opened(s *ticketv1.State, e *ticketv1.Opened) {
	s.Subject = e.Subject
	s.Customer = e.Customer
	s.Until = e.Until
}

func closed(s *ticketv1.State, _ *ticketv1.Closed) {
	s.Closed = true
	s.Until = nil // cancels the deadline
}
