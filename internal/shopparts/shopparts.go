// Package shopparts has the parts of examples/shop for tests of packages that the module's root imports. They cannot import
// examples/shop, which imports the root.
package shopparts

import (
	"time"

	"github.com/cqrsflow/cqrsflow/compare"
	"github.com/cqrsflow/cqrsflow/consumers/postgres"
	"github.com/cqrsflow/cqrsflow/examples/shop/cdnow"
	"github.com/cqrsflow/cqrsflow/examples/shop/customer"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	"github.com/cqrsflow/cqrsflow/examples/shop/purchases"
	"github.com/cqrsflow/cqrsflow/examples/shop/sales"
	"github.com/cqrsflow/cqrsflow/internal/collection"
	"github.com/cqrsflow/cqrsflow/internal/program"
	"github.com/cqrsflow/cqrsflow/internal/shoptest"
	"github.com/cqrsflow/cqrsflow/services/compose"
)

// The lists of the shop's streams.
var (
	Orders    = collection.Options{List: order.Fields, Search: order.Texts}
	Customers = collection.Options{List: customer.Fields}
)

// Sales is the read model of daily sales.
var Sales = postgres.Projection{Model: sales.Daily.Model(), Aggregates: []string{"order"}, Wants: map[string][]string{"order": {"order.v1.OrderPaid"}}}

// Metrics compare decisions about orders.
var Metrics = []compare.Metric{program.Metric("revenue", "Revenue (paid)", order.Revenue), program.Metric("orders", "Orders placed", order.Placed)}

// Comments returns the comments of the shop's schemas.
func Comments() map[string]string {
	s, err := program.New(program.Built{}, program.Part{Schema: order.Schema}, program.Part{Schema: customer.Schema})
	if err != nil {
		panic(err) // they are compiled in
	}
	return s.Comments
}

var overview = compose.Route{Path: "/v1/orders/{id}/overview", Summary: "Get an order with its customer, its history and the customer's latest orders.", Timeout: 10 * time.Second,
	Parts: []compose.Part{
		{Name: "order", Get: "/v1/orders/{id}"},
		{Name: "events", Get: "/v1/orders/{id}/events", Optional: true, Timeout: 2 * time.Second},
		{Name: "customer", Get: "/v1/customers/{order.customer}", Optional: true, Timeout: 2 * time.Second},
		{Name: "latest", Get: "/v1/orders?customer={order.customer}&limit=5", Optional: true, Timeout: 2 * time.Second},
	}}

// All returns the parts of cmd/cqrsflow.
func All() []program.Part {
	days := sales.ByDay.Operation()
	return []program.Part{
		{Type: shoptest.Order, Options: Orders, Metrics: Metrics},
		{Schema: order.Schema},
		{Policies: order.Policies},
		{Type: shoptest.Customer, Options: Customers},
		{Schema: customer.Schema},
		{Policies: customer.Policies},
		{Reactor: &purchases.Reactor},
		{ReadModel: &sales.Daily},
		{Query: &days},
		{Composite: &overview},
		{Import: &cdnow.Import},
		{Accounts: true}, {Experiments: true},
	}
}
