// Command cqrsflow runs cqrsflow with the sample shop and most features, in one process or as separate roles. It
// also provides the commands for operating the system.
//
// `cqrsflow --help` lists the commands, and docs/reference/configuration.md lists the settings.
package main

import (
	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/auth/accounts"
	"github.com/cqrsflow/cqrsflow/auth/oidc"
	"github.com/cqrsflow/cqrsflow/cli"
	"github.com/cqrsflow/cqrsflow/cmd/cqrsflow/internal/scaffold"
	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch"
	"github.com/cqrsflow/cqrsflow/consumers/replies"
	"github.com/cqrsflow/cqrsflow/examples/shop"
	"github.com/cqrsflow/cqrsflow/examples/shop/baskets"
	"github.com/cqrsflow/cqrsflow/examples/shop/cdnow"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	"github.com/cqrsflow/cqrsflow/examples/shop/orderlines"
	"github.com/cqrsflow/cqrsflow/extras/console"
	"github.com/cqrsflow/cqrsflow/extras/embedded"
	"github.com/cqrsflow/cqrsflow/extras/otlp"
	"github.com/cqrsflow/cqrsflow/gateway"
	"github.com/cqrsflow/cqrsflow/imports"
	"github.com/cqrsflow/cqrsflow/variants/compare"
	"github.com/cqrsflow/cqrsflow/variants/experiments"
)

func main() {
	revenue := compare.Metric{Aggregate: order.Name, Name: "revenue", Title: "Revenue (paid)", Of: order.Revenue}
	orders := compare.Metric{Aggregate: order.Name, Name: "orders", Title: "Orders placed", Of: order.Placed}

	parts := append(shop.Parts(),
		imports.Part(cdnow.Import),
		accounts.Part(),
		oidc.Part(),
		gateway.Part(),
		console.Part(),
		experiments.Part(),
		compare.Part(revenue, orders),
		elasticsearch.Part(orderlines.Index, baskets.Index),
		cqrsflow.Query(orderlines.OverTime),
		cqrsflow.Query(baskets.ByLoyalty),
		replies.Part(),
		otlp.Part(),
		embedded.Part(),
		scaffold.Part(),
	)
	cli.Main(parts...)
}
