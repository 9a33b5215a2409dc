// Package shop contains the rules for placing and paying an order, and the SQL, which the peers in Go share. From
// cqrsflow, it takes only the sample shop's protobuf messages and its arithmetic of money.
package shop

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/examples/shop/money"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
)

// Decision is the result of one command: an event, or the code of a rejection.
type Decision struct {
	Command string        // the command's ID
	Version int64         // the order's version after the command
	Event   proto.Message // nil if the command was rejected
	Code    string        // the reason for a rejection
}

// Outcome returns "accepted" or "rejected".
func (d Decision) Outcome() string {
	if d.Event == nil {
		return "rejected"
	}

	return "accepted"
}

// EventHeaders returns the headers of the event's record, under the names that cqrsflow uses.
func (d Decision) EventHeaders() map[string]string {
	return map[string]string{
		"ce_type":          TypeOf(d.Event),
		"ce_causationid":   d.Command,
		"ce_streamversion": strconv.FormatInt(d.Version, 10),
	}
}

// OutcomeHeaders returns the headers of the outcome's record, whose value is the code.
func (d Decision) OutcomeHeaders() map[string]string {
	return map[string]string{"ce_causationid": d.Command, "cqrs-outcome": d.Outcome()}
}

// Order is an order with the decisions that led to it. Its zero value with an ID is an order that does not exist.
type Order struct {
	ID        string
	Version   int64
	State     orderv1.OrderState
	Decisions []Decision
}

// Known returns the earlier decision on a command. A peer that reads commands from Kafka gets them at least once.
func (o *Order) Known(command string) (Decision, bool) {
	i := slices.IndexFunc(o.Decisions, func(d Decision) bool { return d.Command == command })
	if i < 0 {
		return Decision{}, false
	}

	return o.Decisions[i], true
}

// Decide decides a command, and leaves the order as it is. The time should be that of the command's record, so that a
// command that is decided again has the same event.
func (o *Order) Decide(id string, at time.Time, command proto.Message) Decision {
	d := Decision{Command: id, Version: o.Version}
	switch c := command.(type) {
	case *orderv1.PlaceOrder:
		d.Event, d.Code = o.place(c, at)
	case *orderv1.PayOrder:
		d.Event, d.Code = o.pay(at)
	default:
		d.Code = "unknown_command"
	}
	if d.Event != nil {
		d.Version++
	}

	return d
}

func (o *Order) place(c *orderv1.PlaceOrder, at time.Time) (proto.Message, string) {
	if o.Version > 0 {
		return nil, "order_already_placed"
	}

	placed := &orderv1.OrderPlaced{Customer: c.GetCustomer(), PlacedAt: timestamppb.New(at)}
	var total money.Amount
	for i, line := range c.GetLines() {
		amount, err := money.Of(line.GetPrice())
		if err == nil {
			amount, err = amount.Times(int64(line.GetQuantity()))
		}
		if i == 0 {
			total.Currency = amount.Currency
		}
		if err == nil {
			total, err = total.Add(amount)
		}
		if err != nil {
			return nil, "invalid_amount"
		}

		placed.Lines = append(placed.Lines, &orderv1.LineItem{
			Sku: line.GetSku(), Name: line.GetName(), Quantity: line.GetQuantity(), Total: amount.Proto(),
		})
	}
	placed.Total = total.Proto()

	return placed, ""
}

func (o *Order) pay(at time.Time) (proto.Message, string) {
	switch {
	case o.Version == 0:
		return nil, "order_not_found"
	case o.State.Status != orderv1.OrderStatus_ORDER_STATUS_PLACED:
		return nil, "order_already_paid"
	}

	paid := &orderv1.OrderPaid{Customer: o.State.Customer, Total: o.State.Total, PaidAt: timestamppb.New(at)}
	for _, line := range o.State.Lines {
		paid.Units += line.GetQuantity()
	}

	return paid, ""
}

// Apply adds a decision to the order. A rejection is only remembered.
func (o *Order) Apply(d Decision) {
	o.Decisions = append(o.Decisions, d)
	switch e := d.Event.(type) {
	case *orderv1.OrderPlaced:
		o.State.Status = orderv1.OrderStatus_ORDER_STATUS_PLACED
		o.State.Customer = e.Customer
		o.State.Lines = e.Lines
		o.State.Total = e.Total
		o.State.PlacedAt = e.PlacedAt
	case *orderv1.OrderPaid:
		o.State.Status = orderv1.OrderStatus_ORDER_STATUS_PAID
		o.State.PaidAt = e.PaidAt
	default:
		return
	}
	o.Version = d.Version
}

// TypeOf returns the full name of a message, such as order.v1.OrderPaid. It is empty for nil.
func TypeOf(m proto.Message) string { return string(proto.MessageName(m)) }

// Decode decodes a message by its full name. It returns nil for an empty name.
func Decode(name string, data []byte) (proto.Message, error) {
	if name == "" {
		return nil, nil
	}
	t, err := protoregistry.GlobalTypes.FindMessageByName(protoreflect.FullName(name))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	m := t.New().Interface()

	return m, proto.Unmarshal(data, m)
}
