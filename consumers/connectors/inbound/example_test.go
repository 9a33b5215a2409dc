package inbound_test

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/cli"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
)

// Each record of the bank's topic pays an order. A payment that comes before its order waits.
func Example() {
	type payment struct{ ID, Order string }
	type pay = inbound.Command[*orderv1.PayOrder]

	cli.Main(cqrsflow.Aggregate(order.Aggregate), inbound.Part(inbound.Spec{
		Name:    "payments",
		Topic:   "bank.payments",
		BeginAt: consumers.Start,
		RetryOn: []string{order.CodeNotFound},
		On: inbound.JSON(func(_ context.Context, _ *kgo.Record, p payment) (pay, error) {
			return pay{Stream: event.StreamID(p.Order), ID: p.ID, Body: &orderv1.PayOrder{}}, nil
		}),
	}))
}

// A handler that returns commands of several types lists them after its function.
func ExampleRaw() {
	type command = inbound.Command[proto.Message]
	handle := func(_ context.Context, record *kgo.Record) (command, error) {
		stream := event.StreamID(record.Key)
		switch string(record.Value) {
		case "paid":
			return command{Stream: stream, Body: &orderv1.PayOrder{}}, nil
		case "shipped":
			return command{Stream: stream, Body: &orderv1.ShipOrder{}}, nil
		default:
			return command{}, consumers.ErrSkip
		}
	}

	cli.Main(cqrsflow.Aggregate(order.Aggregate), inbound.Part(inbound.Spec{
		Name:    "warehouse",
		Topic:   "warehouse.updates",
		BeginAt: consumers.End,
		On:      inbound.Raw(handle, &orderv1.PayOrder{}, &orderv1.ShipOrder{}),
	}))
}
