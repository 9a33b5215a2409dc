package decidertest_test

import (
	"testing"

	"github.com/cqrsflow/cqrsflow/decider/decidertest"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
)

// A scenario consists of past events, a command, and the expected result.
func ExampleGiven() {
	_ = func(t *testing.T) { // func TestCancel(t *testing.T)
		placed := &orderv1.OrderPlaced{Customer: "ada"}
		decidertest.Given(t, order.Aggregate, placed).When(&orderv1.CancelOrder{}).Then(&orderv1.OrderCancelled{})
		decidertest.Given(t, order.Aggregate).When(&orderv1.CancelOrder{}).ThenRejected("order_not_found")
	}
}
