package bench

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"

	"github.com/cqrsflow/cqrsflow/decider"
	shop "github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	orderv2 "github.com/cqrsflow/cqrsflow/examples/shop/order/v2"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readside/listing"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
)

// orderAggregate is the order of the sample shop, except that it keeps only its latest note. So one order accepts any
// number of concurrent commands, and its state does not grow.
var orderAggregate = shop.Aggregate.With(decider.Apply(func(state *shop.State, e *orderv2.OrderAnnotated) {
	state.Notes = []*orderv2.Note{e.GetNote()}
}))

var orderType = aggregates.MustTypeOf(orderAggregate)

// listOptions configure the list of orders and its search.
var listOptions = listing.Options{List: shop.Fields, Search: shop.Texts}

// money converts a non-negative number of cents to an amount with two digits after the point.
func money(cents int64, currency string) *typev1.Money {
	amount := strconv.AppendInt(make([]byte, 0, 24), cents/100, 10)
	return &typev1.Money{
		Amount:   string(append(amount, '.', '0'+byte(cents%100/10), '0'+byte(cents%10))),
		Currency: currency,
	}
}

// orderGenerator generates random orders.
type orderGenerator struct{ *rand.Rand }

// words is the vocabulary for the names of articles and for notes.
var words = strings.Fields("amber birch cedar delta ember fjord grove harbor indigo juniper kelp linen maple north " +
	"olive pine quartz river slate timber")

// customers is the number of customers who place the orders.
const customers = 20_000

func customerID(number int) string { return fmt.Sprintf("c-%05d", number) }

// place returns an order of one to three lines, 110 bytes on average.
func (c orderGenerator) place() *orderv1.PlaceOrder {
	word := func() string { return words[c.IntN(len(words))] }
	o := &orderv1.PlaceOrder{Customer: customerID(c.IntN(customers))}
	for i := range 1 + c.IntN(3) {
		o.Lines = append(o.Lines, &orderv1.Line{
			Sku:      fmt.Sprintf("sku-%d-%04d", i, c.IntN(10_000)),
			Name:     word() + " " + word(),
			Quantity: int32(1 + c.IntN(4)),
			Price:    money(int64(100+c.IntN(10_000)), "USD"),
		})
	}

	if c.IntN(5) == 0 {
		o.Notes = "please leave it at the " + word() + " door"
	}

	return o
}
