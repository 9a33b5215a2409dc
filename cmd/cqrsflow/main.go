// Command cqrsflow runs cqrsflow with all of its parts and the sample shop, in one process or as separate roles, and
// has the commands to operate it. `cqrsflow --help` lists its commands, and docs/configuration.md its settings.
package main

import (
	"github.com/cqrsflow/cqrsflow/accounts"
	"github.com/cqrsflow/cqrsflow/cli"
	"github.com/cqrsflow/cqrsflow/cmd/cqrsflow/internal/scaffold"
	"github.com/cqrsflow/cqrsflow/compare"
	"github.com/cqrsflow/cqrsflow/console"
	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch"
	"github.com/cqrsflow/cqrsflow/embedded"
	"github.com/cqrsflow/cqrsflow/examples/shop"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	"github.com/cqrsflow/cqrsflow/experiments"
	"github.com/cqrsflow/cqrsflow/gateway"
	"github.com/cqrsflow/cqrsflow/oidc"
	"github.com/cqrsflow/cqrsflow/otlp"
)

func main() {
	cli.Main(append(shop.Parts(),
		accounts.Part(),
		oidc.Part(),
		gateway.Part(),
		console.Part(),
		experiments.Part(),
		compare.Part(compare.Metric{Aggregate: order.Name, Name: "revenue", Title: "Revenue (paid)", Of: order.Revenue},
			compare.Metric{Aggregate: order.Name, Name: "orders", Title: "Orders placed", Of: order.Placed}),
		elasticsearch.Part(),
		otlp.Part(),
		embedded.Servers(),
		scaffold.Part(),
	)...)
}
