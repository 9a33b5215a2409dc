package bench

import (
	"time"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	shop "github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv2 "github.com/cqrsflow/cqrsflow/examples/shop/order/v2"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
)

// orderAggregate is the order of the sample shop, except that it keeps only its latest note. So one order accepts any
// number of concurrent commands, and its state does not grow.
var orderAggregate = shop.Aggregate.With(decider.Apply(func(state *shop.State, e *orderv2.OrderAnnotated) {
	state.Notes = []*orderv2.Note{e.GetNote()}
}))

var orderType = aggregates.MustTypeOf(orderAggregate)

// Row is the row of an order in the list.
type Row struct {
	ID event.StreamID
	aggregates.Snapshot
	Created time.Time
}

// listOptions configure the list of orders and its search.
var listOptions = listing.Options{List: shop.Fields, Search: shop.Texts}
