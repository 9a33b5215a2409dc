package enginetest

import (
	"github.com/cqrsflow/cqrsflow/consumers/internal/custom"
	"github.com/cqrsflow/cqrsflow/examples/shop/customer"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	"github.com/cqrsflow/cqrsflow/examples/shop/sales"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
)

// The lists of the shop's streams.
var (
	Orders    = listing.Options{List: order.Fields, Search: order.Texts}
	Customers = listing.Options{List: customer.Fields}
)

// Sales is the custom projection of daily sales.
var Sales = readmodel.Projection{
	Model:      custom.FromSpec(sales.Daily),
	Aggregates: []string{"order"},
	Wants:      map[string][]string{"order": {"order.v1.OrderPaid"}},
}
