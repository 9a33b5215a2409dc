package order

import (
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	orderv2 "github.com/cqrsflow/cqrsflow/examples/shop/order/v2"
	"github.com/cqrsflow/cqrsflow/schemas"
)

const (
	absent    = orderv1.OrderStatus_ORDER_STATUS_UNSPECIFIED
	placed    = orderv1.OrderStatus_ORDER_STATUS_PLACED
	paid      = orderv1.OrderStatus_ORDER_STATUS_PAID
	shipped   = orderv1.OrderStatus_ORDER_STATUS_SHIPPED
	delivered = orderv1.OrderStatus_ORDER_STATUS_DELIVERED
	cancelled = orderv1.OrderStatus_ORDER_STATUS_CANCELLED
)

func place(c decider.CommandInfo, s *State, cmd *orderv1.PlaceOrder) (decider.Events, error) {
	if s.Status != absent {
		return nil, event.Reject(CodeAlreadyPlaced, "order %s already exists; it is %s",
			c.Stream, schemas.Word(s.Status))
	}

	lines, total, err := linesOf(cmd.Lines)
	if err != nil {
		return nil, err
	}

	return decider.Events{
		&orderv1.OrderPlaced{
			Customer: cmd.Customer,
			Lines:    lines,
			Total:    total.Proto(),
			Notes:    cmd.Notes,
			PlacedAt: timestamppb.New(c.Time),
		},
	}, nil
}

func pay(c decider.CommandInfo, s *State, _ *orderv1.PayOrder) (decider.Events, error) {
	if s.Status != placed {
		return nil, notNow(c, s, CodeAlreadyPaid)
	}

	return decider.Events{
		&orderv1.OrderPaid{Customer: s.Customer, Total: s.Total, Units: units(s), PaidAt: timestamppb.New(c.Time)},
	}, nil
}

func ship(c decider.CommandInfo, s *State, _ *orderv1.ShipOrder) (decider.Events, error) {
	switch s.Status {
	case paid:
		return decider.Events{&orderv1.OrderShipped{ShippedAt: timestamppb.New(c.Time)}}, nil
	case placed:
		return nil, event.Reject(CodeNotPaid, "order %s is not paid yet", c.Stream)
	}

	return nil, notNow(c, s, CodeAlreadyShipped)
}

func deliver(c decider.CommandInfo, s *State, _ *orderv1.DeliverOrder) (decider.Events, error) {
	switch s.Status {
	case shipped:
		return decider.Events{&orderv1.OrderDelivered{DeliveredAt: timestamppb.New(c.Time)}}, nil
	case placed, paid:
		return nil, event.Reject(CodeNotShipped, "order %s is not shipped yet; it is %s",
			c.Stream, schemas.Word(s.Status))
	}

	return nil, notNow(c, s, CodeAlreadyDelivered)
}

// cancel accepts an order that is already cancelled, and changes nothing.
func cancel(c decider.CommandInfo, s *State, cmd *orderv1.CancelOrder) (decider.Events, error) {
	switch s.Status {
	case placed, paid:
		return decider.Events{&orderv1.OrderCancelled{Reason: cmd.Reason, CancelledAt: timestamppb.New(c.Time)}}, nil
	case cancelled:
		return nil, nil
	}

	return nil, notNow(c, s, CodeAlreadyShipped)
}

func annotate(c decider.CommandInfo, s *State, cmd *orderv1.AnnotateOrder) (decider.Events, error) {
	switch {
	case s.Status == absent:
		return nil, notFound(c)
	case len(s.Notes) >= MaxNotes:
		return nil, event.Reject(CodeTooManyNotes, "order %s already has %d notes; at most %d are allowed",
			c.Stream, len(s.Notes), MaxNotes)
	}

	return decider.Events{
		&orderv2.OrderAnnotated{
			Note: &orderv2.Note{Text: cmd.Text, NotedAt: timestamppb.New(c.Time), Author: c.Principal},
		},
	}, nil
}

// notNow rejects a command that the order's status does not allow. tooLate is the code if the order is past the
// required status.
func notNow(c decider.CommandInfo, s *State, tooLate string) error {
	switch s.Status {
	case absent:
		return notFound(c)
	case cancelled:
		return event.Reject(CodeCancelled, "order %s is cancelled", c.Stream)
	}

	return event.Reject(tooLate, "order %s is already %s", c.Stream, schemas.Word(s.Status))
}

func notFound(c decider.CommandInfo) error {
	return event.Reject(CodeNotFound, "order %s does not exist", c.Stream)
}
