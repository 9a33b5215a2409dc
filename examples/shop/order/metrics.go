package order

import (
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/examples/shop/money"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
)

// Revenue is a metric of decisions: the sum of the payments.
func Revenue(events []proto.Message) (sum float64) {
	for _, e := range events {
		payment, ok := e.(*orderv1.OrderPaid)
		if !ok {
			continue
		}

		if total, err := money.Of(payment.GetTotal()); err == nil {
			sum += float64(total.Cents) / 100
		}
	}

	return sum
}

// Placed is a metric of decisions: the number of orders that were placed.
func Placed(events []proto.Message) (n float64) {
	for _, e := range events {
		if _, ok := e.(*orderv1.OrderPlaced); ok {
			n++
		}
	}

	return n
}
