package shop

import (
	"time"

	"github.com/cqrsflow/cqrsflow"
)

// overview returns all data for the page of an order in one request. Only the order is required, because customers may
// not see the history, and a customer who has not paid yet has no row in the list of customers.
var overview = cqrsflow.Composite{
	Path:    "/v1/orders/{id}/overview",
	Summary: "Get an order with its customer, its history and the customer's latest orders.",
	Parts: []cqrsflow.CompositePart{
		{Name: "order", Get: "/v1/orders/{id}"},
		{Name: "events", Get: "/v1/orders/{id}/events", Optional: true, Timeout: 2 * time.Second},
		{Name: "customer", Get: "/v1/customers/{order.customer}", Optional: true, Timeout: 2 * time.Second},
		{Name: "latest", Get: "/v1/orders?customer={order.customer}&limit=5", Optional: true, Timeout: 2 * time.Second},
	},
}
