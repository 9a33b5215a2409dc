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

// A basket contains 1 to maxItems items, whose prices are uniformly distributed. The prices are in cents.
const (
	maxItems   = 3
	minPrice   = 400
	priceRange = 1100
)

// New returns the n-th customer of a seed.
func New(seed uint64, n int) Shopper {
	random := rand.New(rand.NewPCG(seed, uint64(n)))
	name := strconv.FormatUint(seed, 10) + "-" + strconv.Itoa(n)
	shopper := Shopper{ID: "shopper-" + name, Order: "shop-" + name}
	for range 1 + random.IntN(maxItems) {
		shopper.Items = append(shopper.Items, minPrice+random.Int64N(priceRange))
	}

	shopper.extra = minPrice + random.Int64N(priceRange)
	shopper.buys = random.Float64()
	shopper.adds = random.Float64()
	shopper.leaves = random.Float64()
	return shopper
}

// Response is a customer's reaction to the cost of the order.
type Response struct {
	// Add is the price of an additional item, in cents; 0 if there is none.
	Add int64
	// Pays reports whether the order is paid. Otherwise it is cancelled.
	Pays bool
}

// Respond returns what the customer does under a variant of order. With order.V2, there is a fee below
// order.FreeShippingFrom.
func (s Shopper) Respond(variant string, people People) Response {
	total := int64(0)
	for _, price := range s.Items {
		total += price
	}

	response := Response{Pays: s.buys < people.Buy}
	if variant != order.V2 || total >= order.FreeShippingFrom || !response.Pays {
		return response
	}

	if s.adds < people.TopUp && total+s.extra >= order.FreeShippingFrom {
		response.Add = s.extra
		return response
	}

	response.Pays = s.leaves >= people.Leave
	return response
}

// amount returns a price in the form that the API expects.
func amount(cents int64) map[string]string {
	return map[string]string{"amount": money.Format(cents), "currency": "USD"}
}
