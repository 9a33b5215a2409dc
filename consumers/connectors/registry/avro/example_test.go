package avro_test

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/registry/avro"
	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
)

// The reader's schema has only the fields that the application needs.
func ExampleFormat() {
	type payment struct {
		Order string    `avro:"order"`
		Time  time.Time `avro:"time"`
	}
	type pay = inbound.Command[*orderv1.PayOrder]

	payments := avro.Format[payment](`{"type": "record", "name": "Payment", "fields": [
		{"name": "order", "type": "string"},
		{"name": "time", "type": {"type": "long", "logicalType": "timestamp-millis"}}
	]}`)
	handle := func(_ context.Context, _ *kgo.Record, p *payment) (pay, error) {
		return pay{Stream: event.StreamID(p.Order), Time: p.Time, Body: &orderv1.PayOrder{}}, nil
	}

	// Pass this part and registry.Part() to cli.Main or cqrsflow.New.
	_ = inbound.Part(inbound.Spec{
		Name: "payments", Topic: "bank.payments", BeginAt: consumers.Start, On: inbound.Registered(payments, handle),
	})
}
