package order

import (
	"cmp"
	"math"
	"slices"

	"github.com/cqrsflow/cqrsflow/examples/shop/money"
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
	updateTotal(s)
}

func lineRemoved(s *State, e *orderv1.LineRemoved) {
	s.Lines = slices.DeleteFunc(s.Lines, func(l *orderv1.LineItem) bool { return l.GetSku() == e.GetSku() })
	updateTotal(s)
}

// updateTotal sets the total to the sum of the lines. The events must not supply the new total, because a query by
// effective time can leave out the earlier events from which it was computed.
//
// The handlers have checked that the sum fits, but such a query can also leave out the removal of a line. As a fold
// cannot fail, a sum that does not fit becomes the largest amount.
func updateTotal(s *State) {
	if s.Total == nil { // Without the order's currency, there is no total.
		return
	}

	total := money.Amount{Currency: s.Total.GetCurrency()}
	for _, line := range s.Lines {
		amount, err := money.Of(line.GetTotal())
		if err == nil {
			total, err = total.Add(amount)
		}
		if err != nil {
			total = money.Amount{Cents: math.MaxInt64, Currency: s.Total.GetCurrency()}
			break
		}
	}

	s.Total = total.Proto()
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
