// Package baskets contains an Elasticsearch index of the orders with their customers, and its query.
package baskets

import (
	_ "embed"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch"
	"github.com/cqrsflow/cqrsflow/examples/shop/customer"
	customerv1 "github.com/cqrsflow/cqrsflow/examples/shop/customer/v1"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
)

//go:embed index.json
var definition string

var customerOf = elasticsearch.Join[*customerv1.Customer](customer.Aggregate, "customer")

// Index has a Basket for each order that has not been cancelled.
var Index = elasticsearch.Index{
	Name:       "baskets",
	Version:    1,
	Definition: definition,
	Documents:  elasticsearch.From(order.Aggregate, basketOf, customerOf),
}

// Basket is the document of an order.
type Basket struct {
	Articles []string  `json:"articles"`
	Units    int64     `json:"units"`
	PlacedAt time.Time `json:"placedAt"`
	Customer Customer  `json:"customer"`
}

// Customer describes the customer as of now, not as of the order.
type Customer struct {
	ID string `json:"id"`
	// Loyalty is "new", or "returning" after the second paid order.
	Loyalty string `json:"loyalty"`
}

func basketOf(source *elasticsearch.Source, state *orderv1.OrderState) any {
	if state.GetStatus() == orderv1.OrderStatus_ORDER_STATUS_CANCELLED {
		return nil
	}

	basket := Basket{
		PlacedAt: state.GetPlacedAt().AsTime(),
		Customer: Customer{ID: state.GetCustomer(), Loyalty: "new"},
	}
	if customerOf.Get(source).GetOrders() > 1 {
		basket.Customer.Loyalty = "returning"
	}

	for _, line := range state.GetLines() {
		basket.Articles = append(basket.Articles, line.GetName())
		basket.Units += int64(line.GetQuantity())
	}

	return basket
}
