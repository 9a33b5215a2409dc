package cli_test

import (
	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/auth/accounts"
	"github.com/cqrsflow/cqrsflow/cli"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	"github.com/cqrsflow/cqrsflow/extras/console"
	"github.com/cqrsflow/cqrsflow/extras/embedded"
	"github.com/cqrsflow/cqrsflow/gateway"
)

// The whole command line, with an aggregate of your own: go run . dev
func ExampleMain() {
	cli.Main(
		cqrsflow.Aggregate(order.Aggregate, cqrsflow.List("customer", "status"), cqrsflow.Search("notes.text")),
		cqrsflow.Policies(order.Policies),
		accounts.Part(), gateway.Part(), console.Part(), embedded.Part(),
	)
}
