package accounts_test

import (
	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/auth/accounts"
	"github.com/cqrsflow/cqrsflow/cli"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
)

// Users register and log in with a password, and the API accepts their access tokens.
func ExamplePart() {
	cli.Main(
		cqrsflow.Aggregate(order.Aggregate),
		accounts.Part(),
	)
}
