package order_test

import (
	"errors"
	"testing"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/decider/decidertest"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"

	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
)

// v2 is the aggregate with the variant promoted.
var v2 = order.Aggregate.With(decider.DefaultVariant(order.V2))

func TestShippingIsFreeFrom(t *testing.T) {
	for total, want := range map[string]*orderv1.OrderPaid{
		"0.00":  {Total: usd("2.99"), Shipping: usd("2.99")},
		"24.99": {Total: usd("27.98"), Shipping: usd("2.99")},
		"25.00": {Total: usd("25.00")},
		"25.01": {Total: usd("25.01")},
	} {
		history := []proto.Message{
			&orderv1.OrderPlaced{
				Customer: "ann",
				PlacedAt: day(1),
				Total:    usd(total),
				Lines:    []*orderv1.LineItem{item("cd", 1, total)},
			},
		}
		want.Customer = "ann"
		want.Units = 1
		want.PaidAt = day(2)
		paid := decidertest.Given(t, v2, history...).WhenCommand(cmd(2, &orderv1.PayOrder{})).Then(want)
		if got := paid.State(); !proto.Equal(got.GetTotal(), usd(total)) ||
			got.GetStatus() != orderv1.OrderStatus_ORDER_STATUS_PAID {
			t.Errorf("paying %s led to %v", total, got)
		}

		// Either variant can continue what the other has decided.
		decidertest.Given(t, order.Aggregate, append(history, want)...).WhenCommand(cmd(3, &orderv1.ShipOrder{})).
			Then(&orderv1.OrderShipped{ShippedAt: day(3)})
	}
}

// The laws of every decider hold for the variant, and it accepts and rejects the same commands as the default.
func TestVariantLaws(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		life := lives.Draw(t, "life")
		decidertest.Laws(t, v2, life...)
		s := order.Aggregate.Fold()
		for _, c := range life {
			a, aerr := decidertest.Decide(order.Aggregate, c, s)
			b, berr := decidertest.Decide(v2, c, s)
			ra, _ := errors.AsType[*event.Rejection](aerr)
			rb, _ := errors.AsType[*event.Rejection](berr)
			if len(a) != len(b) || (ra == nil) != (rb == nil) || ra != nil && ra.Error() != rb.Error() {
				t.Fatalf("%T: v1 %v, %v; v2 %v, %v", c.Body, a, aerr, b, berr)
			}

			s = order.Aggregate.Evolve(s, a...)
		}
	})
}
