package bench

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/collection"
	"github.com/cqrsflow/cqrsflow/schemas"
	orderv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/bench/order/v1"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
)

// orderType is the aggregate type of all benchmarks: an order that is placed and paid, written like that of the sample
// shop, with the same rules. A test compares the schemas.
var orderType = aggregates.MustType(decider.Spec[proto.Message, proto.Message, *orderv1.OrderState]{
	Name: "order", Plural: "orders", Fingerprint: 1,
	Codec: schemas.NewCodec(1, schemas.NewRegistry(schemas.Current(&orderv1.PlaceOrder{}), schemas.Current(&orderv1.PayOrder{})),
		schemas.NewRegistry(schemas.Current(&orderv1.OrderPlaced{}), schemas.Current(&orderv1.OrderPaid{})), &orderv1.OrderState{}),
	Commands: []decider.CommandType{
		{Type: "cqrsflow.bench.order.v1.PlaceOrder", Name: "place", Summary: "Place an order."},
		{Type: "cqrsflow.bench.order.v1.PayOrder", Name: "pay", Summary: "Mark a placed order as paid."},
	},
	Decider: decider.Decider[proto.Message, proto.Message, *orderv1.OrderState]{
		Initial: func() *orderv1.OrderState { return &orderv1.OrderState{} },
		Decide:  decide,
		Evolve:  evolve,
	},
})

// listed is how the orders are listed and searched.
var listed = collection.Options{List: []string{"customer", "status", "total", "placed_at", "paid_at"},
	Search: []string{"lines.name", "lines.sku", "customer", "notes"}}

func decide(cmd decider.Command[proto.Message], s *orderv1.OrderState) ([]proto.Message, error) {
	at := timestamppb.New(cmd.Time)
	switch c := cmd.Body.(type) {
	case *orderv1.PlaceOrder:
		if s.GetStatus() != orderv1.OrderStatus_ORDER_STATUS_UNSPECIFIED {
			return nil, event.Reject("order_already_placed", "order %s already exists", cmd.Stream)
		}
		return place(c, at)
	case *orderv1.PayOrder:
		if s.GetStatus() != orderv1.OrderStatus_ORDER_STATUS_PLACED {
			return nil, event.Reject("order_not_placed", "order %s is not placed, or already paid", cmd.Stream)
		}
		units := int32(0)
		for _, l := range s.GetLines() {
			units += l.GetQuantity()
		}
		return []proto.Message{&orderv1.OrderPaid{Customer: s.GetCustomer(), Total: s.GetTotal(), Units: units, PaidAt: at}}, nil
	}
	return nil, fmt.Errorf("%w: %T is not an order command", event.ErrUnknownType, cmd.Body)
}

func place(c *orderv1.PlaceOrder, at *timestamppb.Timestamp) ([]proto.Message, error) {
	lines := make([]*orderv1.LineItem, 0, len(c.GetLines()))
	seen := make(map[string]bool, len(c.GetLines()))
	var sum int64
	var currency string
	for i, l := range c.GetLines() {
		if seen[l.GetSku()] {
			return nil, event.Reject("order_line_exists", "sku %s appears twice", l.GetSku())
		}
		seen[l.GetSku()] = true
		price, times := l.GetTotal(), int64(1)
		if price == nil {
			price, times = l.GetPrice(), int64(l.GetQuantity())
		}
		n, err := cents(price.GetAmount())
		if err != nil {
			return nil, err
		}
		if i > 0 && price.GetCurrency() != currency {
			return nil, event.Reject("currency_mismatch", "line %s: all lines must have one currency", l.GetSku())
		}
		sum, currency = sum+n*times, price.GetCurrency()
		lines = append(lines, &orderv1.LineItem{Sku: l.GetSku(), Name: l.GetName(), Quantity: l.GetQuantity(), Total: money(n*times, currency)})
	}
	return []proto.Message{&orderv1.OrderPlaced{Customer: c.GetCustomer(), Lines: lines, Total: money(sum, currency), Notes: c.GetNotes(), PlacedAt: at}}, nil
}

func evolve(s *orderv1.OrderState, e proto.Message) *orderv1.OrderState {
	next := proto.CloneOf(s)
	switch e := e.(type) {
	case *orderv1.OrderPlaced:
		next.Status, next.Customer, next.Lines = orderv1.OrderStatus_ORDER_STATUS_PLACED, e.GetCustomer(), e.GetLines()
		next.Total, next.Notes, next.PlacedAt = e.GetTotal(), e.GetNotes(), e.GetPlacedAt()
	case *orderv1.OrderPaid:
		next.Status, next.PaidAt = orderv1.OrderStatus_ORDER_STATUS_PAID, e.GetPaidAt()
	}
	return next
}

// cents parses an amount that satisfies the schema's rules.
func cents(amount string) (int64, error) {
	whole, fraction, _ := strings.Cut(amount, ".")
	n, err := strconv.ParseInt(whole+(fraction + "00")[:2], 10, 64)
	if err != nil {
		return 0, fmt.Errorf("the amount %q: %w", amount, err)
	}
	return n, nil
}

func money(cents int64, currency string) *typev1.Money {
	amount := strconv.AppendInt(make([]byte, 0, 24), cents/100, 10)
	return &typev1.Money{Amount: string(append(amount, '.', '0'+byte(cents%100/10), '0'+byte(cents%10))), Currency: currency}
}

// customers place orders.
type customers struct{ *rand.Rand }

var words = strings.Fields("amber birch cedar delta ember fjord grove harbor indigo juniper kelp linen maple north olive pine quartz river slate timber")

// place returns an order of one to three lines, 110 bytes on average.
func (c customers) place() *orderv1.PlaceOrder {
	word := func() string { return words[c.IntN(len(words))] }
	o := &orderv1.PlaceOrder{Customer: fmt.Sprintf("c-%05d", c.IntN(20_000))}
	for i := range 1 + c.IntN(3) {
		o.Lines = append(o.Lines, &orderv1.Line{Sku: fmt.Sprintf("sku-%d-%04d", i, c.IntN(10_000)), Name: word() + " " + word(),
			Quantity: int32(1 + c.IntN(4)), Price: money(int64(100+c.IntN(10_000)), "USD")})
	}
	if c.IntN(5) == 0 {
		o.Notes = "please leave it at the " + word() + " door"
	}
	return o
}
