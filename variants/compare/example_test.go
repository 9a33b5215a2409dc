package compare_test

import (
	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/cli"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	"github.com/cqrsflow/cqrsflow/variants/compare"
)

// `compare order` reports how the revenue differs between two variants.
func ExamplePart() {
	cli.Main(
		cqrsflow.Aggregate(order.Aggregate),
		compare.Part(compare.Metric{Aggregate: order.Name, Name: "revenue", Title: "Revenue", Of: order.Revenue}),
	)
}
