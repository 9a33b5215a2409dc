package console_test

import (
	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/auth/accounts"
	"github.com/cqrsflow/cqrsflow/cli"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	"github.com/cqrsflow/cqrsflow/extras/console"
)

// The console needs a login, which the feature accounts provides here.
func ExamplePart() {
	cli.Main(
		cqrsflow.Aggregate(order.Aggregate),
		accounts.Part(),
		console.Part(),
	)
}
