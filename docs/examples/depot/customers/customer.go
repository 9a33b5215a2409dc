// Package customers contains the code of docs/guides/decisions.md#delete-a-stream: customers who can leave, and
// invoices with a retention period.
package customers

import (
	"github.com/cqrsflow/cqrsflow/decider"
	depotv1 "github.com/cqrsflow/cqrsflow/docs/examples/depot/v1"
	"github.com/cqrsflow/cqrsflow/event"
)

// Customers is the aggregate type of customers. A customer's stream has the ID of its user.
var Customers = decider.New[*depotv1.Customer]("customer",
	decider.Deletable(),
	decider.Handle(leave), decider.Ignore[*depotv1.Left](),

	decider.Boundary("customers"), decider.Unique("email"), decider.OwnedByID(),
	decider.Handle(signUp), decider.Apply(signedUp),
	decider.Handle(bill, decider.Internal), decider.Apply(billed),
)

func leave(c decider.CommandInfo, s *depotv1.Customer, _ *depotv1.Leave) (decider.Events, error) {
	switch {
	case c.Version == 0:
		return nil, event.Reject("customer_unknown", "customer %s does not exist", c.Stream)
	case s.OwedCents > 0:
		return nil, event.Reject("bills_open", "customer %s has unpaid bills", c.Stream)
	}

	return decider.Events{&depotv1.Left{}, decider.Delete()}, nil
}

func signUp(c decider.CommandInfo, _ *depotv1.Customer, cmd *depotv1.SignUp) (decider.Events, error) {
	if c.Version > 0 {
		return nil, event.Reject("customer_exists", "customer %s has already signed up", c.Stream)
	}

	return decider.Events{&depotv1.SignedUp{Email: cmd.Email, Plan: cmd.Plan}}, nil
}

func signedUp(s *depotv1.Customer, e *depotv1.SignedUp) {
	s.Email = e.Email
	s.Plan = e.Plan
}

func bill(_ decider.CommandInfo, _ *depotv1.Customer, cmd *depotv1.Bill) (decider.Events, error) {
	return decider.Events{&depotv1.Billed{Cents: cmd.Cents}}, nil
}

func billed(s *depotv1.Customer, e *depotv1.Billed) { s.OwedCents += e.Cents }
