// Package purchases contains the reactor that records paid orders as purchases of their customers.
package purchases

import (
	"cmp"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/event"
	customerv1 "github.com/cqrsflow/cqrsflow/examples/shop/customer/v1"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
)

// Reactor sends RecordPurchase to the customer of each paid order. It can safely start at the beginning of the log,
// because the customer aggregate records each order only once.
var Reactor = reactor.Spec{Name: "purchases", BeginAt: consumers.Start, On: []reactor.Handler{
	reactor.Handle(func(e *event.Recorded, paid *orderv1.OrderPaid) (event.StreamID, *customerv1.RecordPurchase) {
		return event.StreamID(paid.GetCustomer()), &customerv1.RecordPurchase{
			Order:       string(e.Stream),
			Total:       paid.GetTotal(),
			Units:       paid.GetUnits(),
			PurchasedAt: cmp.Or(paid.GetPaidAt(), timestamppb.New(e.Time)),
		}
	}),
}}
