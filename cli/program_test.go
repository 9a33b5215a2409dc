package cli

import (
	"sync"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/auth/accounts"
	"github.com/cqrsflow/cqrsflow/auth/oidc"
	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch"
	"github.com/cqrsflow/cqrsflow/consumers/replies"
	"github.com/cqrsflow/cqrsflow/embedded"
	sample "github.com/cqrsflow/cqrsflow/examples/shop"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/cdnow"
	"github.com/cqrsflow/cqrsflow/otlp"
	"github.com/cqrsflow/cqrsflow/variants/compare"
	"github.com/cqrsflow/cqrsflow/variants/experiments"
	"github.com/cqrsflow/cqrsflow/web/console"
	"github.com/cqrsflow/cqrsflow/web/gateway"
)

// allParts returns the parts of cmd/cqrsflow, without its own subcommands.
func allParts() []cqrsflow.Part {
	return append(sample.Parts(), cdnow.Part(), accounts.Part(), oidc.Part(), gateway.Part(), console.Part(),
		experiments.Part(), elasticsearch.Part(), replies.Part(), otlp.Part(), embedded.Part(),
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
