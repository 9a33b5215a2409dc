package cqrsflowtest_test

import (
	"testing"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/cqrsflowtest"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/query"
)

// The tests of a package share one system, which TestMain describes. It starts with the first test that needs it.
func Example() {
	_ = func(m *testing.M) { // func TestMain(m *testing.M)
		cqrsflowtest.Main(m, cqrsflow.Config{}, cqrsflow.Aggregate(order.Aggregate, cqrsflow.List("status")))
	}

	_ = func(t *testing.T) { // func TestPay(t *testing.T)
		paid, err := cqrsflowtest.Client(t, order.Aggregate).Do(t.Context(), "o-1", &orderv1.PayOrder{})
		if err != nil {
			t.Fatal(err)
		}

		// The query waits until it can see the command's events.
		row, err := cqrsflowtest.Read(t, order.Aggregate).State(t.Context(), "o-1", query.After(paid.Position))
		if err != nil || row.State.Status != orderv1.OrderStatus_ORDER_STATUS_PAID {
			t.Error(row, err)
		}
	}
}
