package order

import (
	"cmp"
	"slices"

	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	orderv2 "github.com/cqrsflow/cqrsflow/examples/shop/order/v2"
)

func orderPlaced(s *State, e *orderv1.OrderPlaced) {
	s.Status = placed
	s.Customer = e.GetCustomer()
	s.Lines = e.GetLines()
	s.Total = e.GetTotal()
	s.PlacedAt = e.GetPlacedAt()
	if e.GetNotes() != "" {
		s.Notes = append(s.Notes, &orderv2.Note{Text: e.GetNotes(), NotedAt: e.GetPlacedAt()})
	}
}

func lineAdded(s *State, e *orderv1.LineAdded) {
	s.Lines = append(s.Lines, cmp.Or(e.GetLine(), &orderv1.LineItem{}))
	s.Total = e.GetOrderTotal()
}

func lineRemoved(s *State, e *orderv1.LineRemoved) {
	s.Lines = slices.DeleteFunc(s.Lines, func(l *orderv1.LineItem) bool { return l.GetSku() == e.GetSku() })
	s.Total = e.GetOrderTotal()
}

func orderPaid(s *State, e *orderv1.OrderPaid) {
	s.Status = paid
	s.PaidAt = e.GetPaidAt()
}

func orderShipped(s *State, e *orderv1.OrderShipped) {
	s.Status = shipped
	s.ShippedAt = e.GetShippedAt()
}

func orderDelivered(s *State, e *orderv1.OrderDelivered) {
	s.Status = delivered
	s.DeliveredAt = e.GetDeliveredAt()
}

func orderCancelled(s *State, e *orderv1.OrderCancelled) {
	s.Status = cancelled
	s.CancelReason = e.GetReason()
	s.CancelledAt = e.GetCancelledAt()
}

func orderAnnotated(s *State, e *orderv2.OrderAnnotated) {
	s.Notes = append(s.Notes, cmp.Or(e.GetNote(), &orderv2.Note{}))
}
