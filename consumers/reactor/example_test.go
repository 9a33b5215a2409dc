package reactor_test

import (
	"fmt"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/event"
	customerv1 "github.com/cqrsflow/cqrsflow/examples/shop/customer/v1"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
)

// Each paid order is recorded with its customer. Causes tests that without a server; reactor.Part adds the reactor
// to an application.
func ExampleHandle() {
	purchases := reactor.Spec{Name: "purchases", BeginAt: consumers.Start, On: []reactor.Handler{
		reactor.Handle(func(e *event.Recorded, paid *orderv1.OrderPaid) (event.StreamID, *customerv1.RecordPurchase) {
			return event.StreamID(paid.GetCustomer()), &customerv1.RecordPurchase{Order: string(e.Stream)}
		}),
	}}
	for _, c := range purchases.Causes("o-1", &orderv1.OrderPaid{Customer: "ada"}) {
		fmt.Println(c.Stream, c.Body.(*customerv1.RecordPurchase).GetOrder())
	}
	// Output: ada o-1
}
