package otlp_test

import (
	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/cli"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	"github.com/cqrsflow/cqrsflow/extras/otlp"
)

// Set OTEL_EXPORTER_OTLP_ENDPOINT=http://collector:4318 to send traces and metrics.
func ExamplePart() {
	cli.Main(
		cqrsflow.Aggregate(order.Aggregate),
		otlp.Part(),
	)
}
