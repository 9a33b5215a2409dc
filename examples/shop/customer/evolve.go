package customer

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/event"
	customerv1 "github.com/cqrsflow/cqrsflow/examples/shop/customer/v1"
	"github.com/cqrsflow/cqrsflow/examples/shop/money"
)

func purchaseRecorded(s *customerv1.CustomerState, p *customerv1.PurchaseRecorded) {
	s.Orders++
	s.Units += int64(p.GetUnits())
	spend(s, p)
	at := p.GetPurchasedAt()
	if at != nil && (s.FirstPurchase == nil || before(at, s.FirstPurchase)) {
		s.FirstPurchase = at
	}
	if at != nil && (s.LastPurchase == nil || before(s.LastPurchase, at)) {
		s.LastPurchase = at
	}

	i, _ := slices.BinarySearch(s.OrderIds, p.GetOrder())
	s.OrderIds = slices.Insert(s.OrderIds, i, p.GetOrder())
}

// spend adds the purchase to the total spent in its currency. recordPurchase has checked that the sum fits. As a fold
// cannot fail, a sum that does not fit becomes the largest amount.
func spend(s *customerv1.CustomerState, p *customerv1.PurchaseRecorded) {
	total, err := money.Of(p.GetTotal())
	if err != nil {
		total.Cents = 0
	}

	i := indexOf(s, total.Currency)
	if i < 0 {
		s.Spent = append(s.Spent, total.Proto())
		return
	}

	spent, err := money.Of(s.Spent[i])
	if err == nil {
		spent, err = spent.Add(total)
	}
	if err != nil {
		spent = money.Amount{Cents: math.MaxInt64, Currency: total.Currency}
	}

	s.Spent[i] = spent.Proto()
}

func indexOf(s *customerv1.CustomerState, currency string) int {
	for i, m := range s.GetSpent() {
		if m.GetCurrency() == currency {
			return i
		}
	}

	return -1
}

func before(a, b *timestamppb.Timestamp) bool {
	return a.GetSeconds() < b.GetSeconds() || a.GetSeconds() == b.GetSeconds() && a.GetNanos() < b.GetNanos()
}

func rejectAmount(order string, err error) error {
	if errors.Is(err, money.ErrTooLarge) {
		return event.Reject(CodeAmountTooLarge, "order %s: %v", order, err)
	}

	return fmt.Errorf("order %s: %w", order, err)
}
