// Package shop is an example: a shop with orders and customers. It uses only the public API.
package shop

import (
	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/examples/shop/customer"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	"github.com/cqrsflow/cqrsflow/examples/shop/purchases"
	"github.com/cqrsflow/cqrsflow/examples/shop/sales"
)

// Parts returns the parts of the shop.
func Parts() []cqrsflow.Part {
	return []cqrsflow.Part{
		cqrsflow.Aggregate(order.Aggregate, cqrsflow.List(order.Fields...), cqrsflow.Search(order.Texts...)),
		cqrsflow.ProtoFiles(order.Schema),
		cqrsflow.Policies(order.Policies),
		cqrsflow.Aggregate(customer.Aggregate, cqrsflow.List(customer.Fields...)),
		cqrsflow.ProtoFiles(customer.Schema),
		cqrsflow.Policies(customer.Policies),
		reactor.Part(purchases.Reactor),
		projection.Part(sales.Daily),
		cqrsflow.Query(sales.ByDay),
		cqrsflow.Compose(overview),
	}
}
