// Package order is the aggregate of orders. An order is placed, may change until it is paid, and is then shipped and
// delivered. It can be cancelled until it is shipped.
package order

import (
	"embed"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/examples/shop/money"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/schemas"
)

// Name is the aggregate type.
const Name = "order"

// MaxLines is the maximum number of lines in an order. PlaceOrder's schema has the same limit.
const MaxLines = 1000

// MaxNotes is the maximum number of notes in an order. Without a limit, anyone who may add notes could make an order so
// large that its commands become slow, and delay the commands that are queued behind them.
const MaxNotes = 50

// State is the state of an order. An order that does not exist has no status.
type State = orderv1.OrderState

// Aggregate is the aggregate of orders. Rejections have the codes of this package.
var Aggregate = decider.New[*State](Name,
	decider.Handle(place, decider.Example(example)),
	decider.Handle(addLine), decider.Handle(removeLine),
	decider.Handle(pay), decider.Handle(ship), decider.Handle(deliver), decider.Handle(cancel),
	decider.Handle(annotate),
	decider.Variant(V2, decider.Handle(payWithShipping)),

	decider.Apply(orderPlaced), decider.Apply(lineAdded), decider.Apply(lineRemoved),
	decider.Apply(orderPaid), decider.Apply(orderShipped), decider.Apply(orderDelivered), decider.Apply(orderCancelled),
	decider.Apply(orderAnnotated), decider.Upcast(upcastOrderAnnotated),

	decider.Attributes(attributes),
	decider.Relation("owner", (*State).GetCustomer), decider.Assigns("owner", (*orderv1.PlaceOrder).GetCustomer))

const example = `{"customer":"ada",` +
	`"lines":[{"sku":"cd-1","name":"Kind of Blue","quantity":2,"price":{"amount":"11.77","currency":"USD"}}],` +
	`"notes":"leave it with the neighbour"}`

// attributes returns the attributes of an order that policies can use.
func attributes(s *State) map[string]any {
	total, _ := money.Of(s.GetTotal()) // zero before the order is placed
	status := ""
	if s.GetStatus() != absent {
		status = schemas.Word(s.GetStatus())
	}

	return map[string]any{
		"status":     status,
		"totalCents": total.Cents,
		"currency":   total.Currency,
	}
}

// Fields and Texts name the fields of the list of orders: Fields for filtering and sorting, and Texts for search.
var (
	Fields = []string{"customer", "status", "total", "placed_at", "paid_at"}
	Texts  = []string{"lines.name", "lines.sku", "customer", "notes.text"}
)

// Schema contains the .proto files, whose comments appear in the API's documentation.
//
//go:embed v1/*.proto v2/*.proto
var Schema embed.FS

// Policies contains the Cedar policies.
//
//go:embed order.cedar
var Policies string
