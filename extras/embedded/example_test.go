package embedded_test

import (
	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/cli"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	"github.com/cqrsflow/cqrsflow/extras/embedded"
)

// `go run . dev` starts Kafka and PostgreSQL inside the process.
func ExamplePart() {
	cli.Main(
		cqrsflow.Aggregate(order.Aggregate),
		embedded.Part(),
	)
}
