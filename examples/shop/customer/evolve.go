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
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
)

func purchaseRecorded(state *customerv1.CustomerState, purchase *customerv1.PurchaseRecorded) {
	state.Orders++
	state.Units += int64(purchase.GetUnits())
	spend(state, purchase)
	at := purchase.GetPurchasedAt()
	if at != nil && (state.FirstPurchase == nil || before(at, state.FirstPurchase)) {
		state.FirstPurchase = at
	}
	if at != nil && (state.LastPurchase == nil || before(state.LastPurchase, at)) {
		state.LastPurchase = at
	}

	i, _ := slices.BinarySearch(state.OrderIds, purchase.GetOrder())
	state.OrderIds = slices.Insert(state.OrderIds, i, purchase.GetOrder())
}

// spend adds the purchase to the total spent in its currency. recordPurchase has checked that the sum fits. As a fold
// cannot fail, a sum that does not fit becomes the largest amount.
func spend(state *customerv1.CustomerState, purchase *customerv1.PurchaseRecorded) {
	total, err := money.Of(purchase.GetTotal())
	if err != nil {
		total.Cents = 0
	}

	i := indexOf(state, total.Currency)
	if i < 0 {
		state.Spent = append(state.Spent, total.Proto())
		return
	}

	state.Spent[i] = saturatingAdd(state.Spent[i], total).Proto()
}

// saturatingAdd returns the sum of two amounts, or the largest amount if the sum cannot be represented.
func saturatingAdd(spent *typev1.Money, total money.Amount) money.Amount {
	largest := money.Amount{Cents: math.MaxInt64, Currency: total.Currency}
	previous, err := money.Of(spent)
	if err != nil {
		return largest
	}

	sum, err := previous.Add(total)
	if err != nil {
		return largest
	}

	return sum
}

// indexOf returns the index of the total spent in a currency, or -1.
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
