package cqrsflowtest

import (
	"testing"
	"time"

	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
)

// In this system, an order is shipped by a deadline at the time of its payment. After Advance, that time is in the real
// future, so the order is shipped only if both the handlers and the deadlines use the test's clock.
func TestAdvance(t *testing.T) {
	testmode.RequireServers(t)
	const year = 365 * 24 * time.Hour
	before := Now(t)
	Advance(t, year)

	orders := Client(t, selfShipping)
	line := &orderv1.Line{Sku: "cd-1", Quantity: 1, Price: &typev1.Money{Amount: "1.00", Currency: "USD"}}
	place := &orderv1.PlaceOrder{Customer: "bea", Lines: []*orderv1.Line{line}}
	if _, err := orders.Do(t.Context(), "next-year", place); err != nil {
		t.Fatal(err)
	}

	paid, err := orders.Do(t.Context(), "next-year", &orderv1.PayOrder{})
	if err != nil {
		t.Fatal(err)
	}

	Await(t, selfShipping, "next-year", func(s *orderv1.OrderState) bool {
		return s.Status == orderv1.OrderStatus_ORDER_STATUS_SHIPPED
	})
	if paidAt := paid.State.PaidAt.AsTime(); paidAt.Before(before.Add(year)) || paidAt.After(Now(t)) {
		t.Errorf("the order was paid at %v, want a time between %v and %v", paidAt, before.Add(year), Now(t))
	}
}
