// Package customer is the aggregate of customers and what they have bought. Its commands come only from a reactor to
// paid orders.
package customer

import (
	"embed"
	"slices"

	"github.com/cqrsflow/cqrsflow/decider"
	customerv1 "github.com/cqrsflow/cqrsflow/examples/shop/customer/v1"
	"github.com/cqrsflow/cqrsflow/examples/shop/money"
)

// Name is the aggregate type.
const Name = "customer"

// CodeAmountTooLarge rejects a purchase if its amount, or the customer's total in its currency including it, exceeds
// 92,233,720,368,547,758.07. The meaning of the code never changes.
const CodeAmountTooLarge = "amount_too_large"

// Aggregate is the aggregate. The state of a customer without purchases has no orders.
var Aggregate = decider.New[*customerv1.CustomerState](Name,
	decider.Handle(recordPurchase, decider.Internal), decider.Apply(purchaseRecorded),
	decider.View(view), decider.OwnedByID(), decider.AnyFirst())

// Schema contains the schemas, whose comments appear in the API's documentation.
//
//go:embed v1/*.proto
var Schema embed.FS

// Policies contains the Cedar policies.
//
//go:embed customer.cedar
var Policies string

// Fields are what customers can be filtered and sorted by.
var Fields = []string{"spent", "orders", "units", "first_purchase", "last_purchase"}

// recordPurchase does not count an order again, even if the
// command has another ID: a reactor that restarts from the beginning may send its commands twice.
func recordPurchase(
	_ decider.Command,
	s *customerv1.CustomerState,
	c *customerv1.RecordPurchase,
) (decider.Events, error) {
	if _, counted := slices.BinarySearch(s.GetOrderIds(), c.GetOrder()); counted {
		return nil, nil
	}

	total, err := money.Of(c.GetTotal())
	if err != nil {
		return nil, rejectAmount(c.GetOrder(), err)
	}

	if i := indexOf(s, total.Currency); i >= 0 {
		spent, err := money.Of(s.GetSpent()[i])
		if err == nil {
			_, err = spent.Add(total)
		}
		if err != nil {
			return nil, rejectAmount(c.GetOrder(), err)
		}
	}

	return decider.Events{&customerv1.PurchaseRecorded{
		Order: c.GetOrder(), Total: total.Proto(), Units: c.GetUnits(), PurchasedAt: c.GetPurchasedAt(),
	}}, nil
}

// view leaves out the counted orders, and separates the main currency, so that customers can be sorted by it.
func view(s *customerv1.CustomerState) *customerv1.Customer {
	c := &customerv1.Customer{
		Orders:        s.GetOrders(),
		Units:         s.GetUnits(),
		FirstPurchase: s.GetFirstPurchase(),
		LastPurchase:  s.GetLastPurchase(),
	}
	if spent := s.GetSpent(); len(spent) > 0 {
		c.Spent, c.SpentOther = spent[0], spent[1:]
	}

	return c
}
