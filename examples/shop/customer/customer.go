// Package customer is the aggregate of customers and their purchases. Its commands come only from a reactor that
// handles paid orders.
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

// Aggregate is the aggregate of customers. The state of a customer without purchases has no orders.
var Aggregate = decider.New[*customerv1.CustomerState](Name,
	decider.Handle(recordPurchase, decider.Internal), decider.Apply(purchaseRecorded),
	decider.View(view), decider.OwnedByID(), decider.NoCreationEvent())

// Schema contains the .proto files, whose comments appear in the API's documentation.
//
//go:embed v1/*.proto
var Schema embed.FS

// Policies contains the Cedar policies.
//
//go:embed customer.cedar
var Policies string

// Fields are the fields by which customers can be filtered and sorted.
var Fields = []string{"spent", "orders", "units", "first_purchase", "last_purchase"}

// recordPurchase counts each order only once, even if the command has a new ID, because a reactor that restarts from
// the beginning may send its commands twice.
func recordPurchase(
	_ decider.CommandInfo,
	state *customerv1.CustomerState,
	cmd *customerv1.RecordPurchase,
) (decider.Events, error) {
	if _, counted := slices.BinarySearch(state.GetOrderIds(), cmd.GetOrder()); counted {
		return nil, nil
	}

	total, err := money.Of(cmd.GetTotal())
	if err != nil {
		return nil, rejectAmount(cmd.GetOrder(), err)
	}

	if i := indexOf(state, total.Currency); i >= 0 {
		spent, err := money.Of(state.GetSpent()[i])
		if err != nil {
			return nil, rejectAmount(cmd.GetOrder(), err)
		}

		if _, err := spent.Add(total); err != nil {
			return nil, rejectAmount(cmd.GetOrder(), err)
		}
	}

	return decider.Events{&customerv1.PurchaseRecorded{
		Order: cmd.GetOrder(), Total: total.Proto(), Units: cmd.GetUnits(), PurchasedAt: cmd.GetPurchasedAt(),
	}}, nil
}

// view leaves out the counted orders, and separates the main currency, so that customers can be sorted by it.
func view(state *customerv1.CustomerState) *customerv1.Customer {
	customer := &customerv1.Customer{
		Orders:        state.GetOrders(),
		Units:         state.GetUnits(),
		FirstPurchase: state.GetFirstPurchase(),
		LastPurchase:  state.GetLastPurchase(),
	}
	if spent := state.GetSpent(); len(spent) > 0 {
		customer.Spent = spent[0]
		customer.SpentOther = spent[1:]
	}

	return customer
}
