package oidc_test

import (
	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/auth/oidc"
	"github.com/cqrsflow/cqrsflow/cli"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
)

// The API accepts the access tokens of the providers in a file.
func ExampleConfig_Part() {
	cli.Main(
		cqrsflow.Aggregate(order.Aggregate),
		oidc.Config{Providers: "providers.yaml"}.Part(),
	)
}
