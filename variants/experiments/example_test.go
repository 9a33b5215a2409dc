package experiments_test

import (
	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/cli"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	"github.com/cqrsflow/cqrsflow/variants/experiments"
)

// The feature adds A/B tests between the variants of an aggregate.
func ExamplePart() {
	cli.Main(
		cqrsflow.Aggregate(order.Aggregate),
		experiments.Part(),
	)
}
