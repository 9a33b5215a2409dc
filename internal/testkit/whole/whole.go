// Package whole has the program of cmd/cqrsflow for tests: the shop with all features, except the benchmarks.
package whole

import (
	"github.com/cqrsflow/cqrsflow/accounts"
	"github.com/cqrsflow/cqrsflow/compare"
	"github.com/cqrsflow/cqrsflow/console"
	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch"
	"github.com/cqrsflow/cqrsflow/embedded"
	"github.com/cqrsflow/cqrsflow/examples/shop"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	"github.com/cqrsflow/cqrsflow/experiments"
	"github.com/cqrsflow/cqrsflow/gateway"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/oidc"
	"github.com/cqrsflow/cqrsflow/otlp"
)

// Parts returns its parts.
func Parts() []app.Part {
	return append(shop.Parts(), accounts.Part(), oidc.Part(), gateway.Part(), console.Part(), experiments.Part(), elasticsearch.Part(), otlp.Part(), embedded.Servers(),
		compare.Part(compare.Metric{Aggregate: order.Name, Name: "revenue", Title: "Revenue (paid)", Of: order.Revenue},
			compare.Metric{Aggregate: order.Name, Name: "orders", Title: "Orders placed", Of: order.Placed}))
}

// Program returns the program.
func Program() *app.Program {
	p, err := app.NewProgram(Parts()...)
	if err != nil {
		panic(err) // the parts are compiled in
	}
	return p
}
