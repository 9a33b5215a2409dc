package gateway_test

import (
	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/cli"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	"github.com/cqrsflow/cqrsflow/gateway"
)

// The gateway serves the built-in routes, and the routes in a file.
func ExampleConfig_Part() {
	cli.Main(
		cqrsflow.Aggregate(order.Aggregate),
		gateway.Config{Routes: "routes.yaml"}.Part(),
	)
}
