package order

import (
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/examples/shop/money"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
)

// These are the variants of the aggregate. V1 is the default, and V2 exists to be compared with it.
const (
	// V1 charges what the lines cost.
	V1 = "v1"
	// V2 adds ShippingFee if the lines cost less than FreeShippingFrom.
	V2 = "v2"
)

// The rule of V2, in cents of the order's currency.
const (
	FreeShippingFrom = 25_00
	ShippingFee      = 2_99
)

// payWithShipping is pay with a shipping fee for small orders. The fee is decided when the order is paid, because its
// lines may change until then, and is recorded in OrderPaid. The order's own total remains the sum of its lines. So an
// order may be paid under one variant and shipped under the other.
func payWithShipping(c decider.CommandInfo, s *State, cmd *orderv1.PayOrder) (decider.Events, error) {
	events, err := pay(c, s, cmd)
	if err != nil {
		return nil, err
	}

	if err := charge(events[0].(*orderv1.OrderPaid)); err != nil {
		return nil, err
	}

	return events, nil
}

// charge adds the fee to the amount paid.
func charge(p *orderv1.OrderPaid) error {
	total, err := money.Of(p.GetTotal())
	if err != nil || total.Cents >= FreeShippingFrom {
		return err
	}

	fee := money.Amount{Cents: ShippingFee, Currency: total.Currency}
	if total, err = total.Add(fee); err != nil {
		return err
	}

	p.Total, p.Shipping = total.Proto(), fee.Proto()
	return nil
}
