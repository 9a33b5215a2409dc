package decider_test

import (
	"fmt"
	"slices"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	customerv1 "github.com/cqrsflow/cqrsflow/examples/shop/customer/v1"
)

// This aggregate records a customer's purchases, and rejects an order that it has already recorded.
func ExampleNew() {
	record := func(
		c decider.CommandInfo,
		s *customerv1.CustomerState,
		cmd *customerv1.RecordPurchase,
	) (decider.Events, error) {
		if slices.Contains(s.OrderIds, cmd.Order) {
			return nil, event.Reject("counted", "%s has already bought %s", c.Stream, cmd.Order)
		}

		return decider.Events{&customerv1.PurchaseRecorded{Order: cmd.Order}}, nil
	}
	recorded := func(s *customerv1.CustomerState, e *customerv1.PurchaseRecorded) {
		s.OrderIds = append(s.OrderIds, e.Order)
	}
	customer := decider.New[*customerv1.CustomerState]("customer", decider.Handle(record), decider.Apply(recorded))

	state := customer.Fold()
	for _, order := range []string{"o-1", "o-1"} {
		events, err := customer.Decide(decider.CommandInfo{Stream: "ada"}, state,
			&customerv1.RecordPurchase{Order: order})
		state = customer.Evolve(state, events...)
		fmt.Println(state.OrderIds, err)
	}
	// Output:
	// [o-1] <nil>
	// [o-1] counted: ada has already bought o-1
}
