package jsonschema_test

import (
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/outbound"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/registry/jsonschema"
	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
)

// Each value is validated before it is published.
func ExampleFormat() {
	type sale struct {
		Order string `json:"order"`
	}

	sales := jsonschema.Format[sale](`{
		"title": "Sale",
		"type": "object",
		"properties": {"order": {"type": "string", "minLength": 1}},
		"required": ["order"]
	}`)
	publish := func(e *event.Recorded, _ *orderv1.OrderPaid) (string, *sale) {
		return string(e.Stream), &sale{Order: string(e.Stream)}
	}

	// Pass this part and registry.Part() to cli.Main or cqrsflow.New.
	_ = outbound.Part(outbound.Spec{
		Name: "sales", Topic: "public.sales", BeginAt: consumers.Start,
		On: []outbound.Handler{outbound.Registered("public.sales-value", sales, publish)},
	})
}
