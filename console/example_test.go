package console_test

import (
	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/accounts"
	"github.com/cqrsflow/cqrsflow/cli"
	"github.com/cqrsflow/cqrsflow/console"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
)

// The console needs a login, which the feature accounts provides here.
func ExamplePart() {
	cli.Main(
		cqrsflow.Aggregate(order.Aggregate),
		accounts.Part(),
		console.Part(),
	)
}
