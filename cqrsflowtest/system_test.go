package cqrsflowtest

import (
	"errors"
	"os"
	"testing"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
)

func TestMain(m *testing.M) {
	Main(m, cqrsflow.Aggregate(order.Aggregate, cqrsflow.List("status")))
}

// A query that waits for the position of a command sees its effect.
func TestSystem(t *testing.T) {
	orders := Client(t, order.Aggregate)
	if _, err := orders.Do(t.Context(), "o-1", &orderv1.PayOrder{}); !errors.As(err, new(*event.Rejection)) {
		t.Errorf("paid an order that does not exist: %v", err)
	}
	placed, err := orders.Do(t.Context(), "o-1", &orderv1.PlaceOrder{Customer: "ada", Lines: []*orderv1.Line{
		{Sku: "cd-1", Quantity: 2, Price: &typev1.Money{Amount: "11.77", Currency: "USD"}}}})
	if err != nil {
		t.Fatal(err)
	}
	var got struct{ Customer, Status string }
	if Start(t).Get(t, "/v1/orders/o-1", placed.Position, &got); got.Customer != "ada" || got.Status != "placed" {
		t.Errorf("the order is %+v", got)
	}
}

// A system that is stopped leaves no data behind.
func TestStop(t *testing.T) {
	s, err := start([]cqrsflow.Part{cqrsflow.Experiments()})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.close(); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(s.dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("%s: %v", s.dir, err)
	}
}
