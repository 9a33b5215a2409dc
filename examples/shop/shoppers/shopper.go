// Package shoppers simulates the customers of a shop that tests a shipping fee for small orders. They see what their
// order costs, and then pay, add something to the basket, or leave. Their behaviour is a function of the seed, the
// customer and the variant. The random numbers of a customer are the same under every variant, so only the response
// to the variant differs.
package shoppers

import (
	"fmt"
	"math/rand/v2"
	"strconv"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop/money"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
)

// People defines how customers behave.
type People struct {
	// Buy is the share of customers who pay if there is no fee.
	Buy float64
	// TopUp is the share of the customers with a fee who look for another item to avoid it.
	TopUp float64
	// Leave is the share of the customers with a fee who leave, although they would have paid without it.
	Leave float64
}

// Check returns an error, which wraps event.ErrInvalid, if a share is not between 0 and 1.
func (p People) Check() error {
	for name, v := range map[string]float64{"buy": p.Buy, "top-up": p.TopUp, "leave": p.Leave} {
		if !(v >= 0 && v <= 1) {
			return fmt.Errorf("%w: %s is %v; it must be a share from 0 to 1", event.ErrInvalid, name, v)
		}
	}

	return nil
}

// Shopper is one customer with one order.
type Shopper struct {
	ID    string
	Order string
	// Items are the prices in the basket, in cents.
	Items []int64
	// The random numbers that determine the response: extra is the price of the additional item, in cents.
	extra              int64
	buys, adds, leaves float64
}

// New returns the n-th customer of a seed.
func New(seed uint64, n int) Shopper {
	r := rand.New(rand.NewPCG(seed, uint64(n)))
	name := strconv.FormatUint(seed, 10) + "-" + strconv.Itoa(n)
	s := Shopper{ID: "shopper-" + name, Order: "shop-" + name}
	for range 1 + r.IntN(3) {
		s.Items = append(s.Items, 400+r.Int64N(1100))
	}

	s.extra = 400 + r.Int64N(1100)
	s.buys = r.Float64()
	s.adds = r.Float64()
	s.leaves = r.Float64()
	return s
}

// Response is what a customer does after seeing what the order costs.
type Response struct {
	// Add is the price of an additional item, in cents; 0 if there is none.
	Add int64
	// Pays reports whether the order is paid. Otherwise it is cancelled.
	Pays bool
}

// Respond returns what the customer does under a variant of order. With order.V2, there is a fee below
// order.FreeShippingFrom.
func (s Shopper) Respond(variant string, p People) Response {
	total := int64(0)
	for _, i := range s.Items {
		total += i
	}

	out := Response{Pays: s.buys < p.Buy}
	if variant != order.V2 || total >= order.FreeShippingFrom || !out.Pays {
		return out
	}

	if s.adds < p.TopUp && total+s.extra >= order.FreeShippingFrom {
		out.Add = s.extra
		return out
	}

	out.Pays = s.leaves >= p.Leave
	return out
}

// amount returns a price in the form that the API expects.
func amount(cents int64) map[string]string {
	return map[string]string{"amount": money.Format(cents), "currency": "USD"}
}
