package shoptest

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"

	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
)

// money converts a non-negative number of cents to an amount with two digits after the point.
func money(cents int64, currency string) *typev1.Money {
	amount := strconv.AppendInt(make([]byte, 0, 24), cents/100, 10)
	return &typev1.Money{
		Amount:   string(append(amount, '.', '0'+byte(cents%100/10), '0'+byte(cents%10))),
		Currency: currency,
	}
}

// OrderGenerator generates random orders for benchmarks.
type OrderGenerator struct{ *rand.Rand }

// Words is the vocabulary for the names of articles and for notes.
var Words = strings.Fields("amber birch cedar delta ember fjord grove harbor indigo juniper kelp linen maple north " +
	"olive pine quartz river slate timber")

// Customers is the number of customers who place the orders.
const Customers = 20_000

// CustomerID returns the ID of the customer with a number.
func CustomerID(number int) string { return fmt.Sprintf("c-%05d", number) }

// Place returns an order of one to three lines, 110 bytes on average.
func (c OrderGenerator) Place() *orderv1.PlaceOrder {
	word := func() string { return Words[c.IntN(len(Words))] }
	o := &orderv1.PlaceOrder{Customer: CustomerID(c.IntN(Customers))}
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
