package cli

import (
	"sync"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/auth/accounts"
	"github.com/cqrsflow/cqrsflow/auth/oidc"
	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch"
	"github.com/cqrsflow/cqrsflow/consumers/replies"
	sample "github.com/cqrsflow/cqrsflow/examples/shop"
	"github.com/cqrsflow/cqrsflow/examples/shop/cdnow"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	"github.com/cqrsflow/cqrsflow/extras/console"
	"github.com/cqrsflow/cqrsflow/extras/embedded"
	"github.com/cqrsflow/cqrsflow/extras/otlp"
	"github.com/cqrsflow/cqrsflow/gateway"
	"github.com/cqrsflow/cqrsflow/imports"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/variants/compare"
	"github.com/cqrsflow/cqrsflow/variants/experiments"
)

// allParts returns the parts of cmd/cqrsflow, without its own subcommands.
func allParts() []cqrsflow.Part {
	return append(sample.Parts(), imports.Part(cdnow.Import), accounts.Part(), oidc.Part(), gateway.Part(),
		console.Part(), experiments.Part(), elasticsearch.Part(), replies.Part(), otlp.Part(), embedded.Part(),
		compare.Part(compare.Metric{Aggregate: order.Name, Name: "revenue", Title: "Revenue (paid)", Of: order.Revenue},
			compare.Metric{Aggregate: order.Name, Name: "orders", Title: "Orders placed", Of: order.Placed}))
}

var shop = sync.OnceValue(func() *program.Program {
	p, err := program.New(allParts()...)
	if err != nil {
		panic(err) // the parts are compiled in
	}

	return p
})
