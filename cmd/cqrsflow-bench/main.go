// Command cqrsflow-bench measures cqrsflow on real servers, against bare loops that do the same I/O.
// `cqrsflow-bench --help` lists the benchmarks, and benchmarks/README.md describes the method.
package main

import (
	"github.com/alecthomas/kong"

	"github.com/cqrsflow/cqrsflow/auth/accounts"
	"github.com/cqrsflow/cqrsflow/auth/oidc"
	"github.com/cqrsflow/cqrsflow/cmd/cqrsflow-bench/internal/bench"
	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch"
	"github.com/cqrsflow/cqrsflow/examples/shop"
	"github.com/cqrsflow/cqrsflow/extras/console"
	"github.com/cqrsflow/cqrsflow/extras/embedded"
	"github.com/cqrsflow/cqrsflow/extras/otlp"
	"github.com/cqrsflow/cqrsflow/extras/personaldata"
	"github.com/cqrsflow/cqrsflow/gateway"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/variants/experiments"
)

func main() {
	benchmarks := cmdline.Tool{
		Name:        "cqrsflow-bench",
		Description: "Measure cqrsflow on the configured servers, against bare loops that do the same I/O.",
		Grammar: func(prog *program.Program) (any, []kong.Option) {
			return bench.Grammar(prog), nil
		},
	}

	// The benchmarks use only experiments. The other features are here for their settings, so that a settings file
	// or an environment of cqrsflow is also valid for this program.
	benchmarks.Main(append(shop.Parts(),
		experiments.Part(),
		elasticsearch.Part(),
		accounts.Part(),
		oidc.Part(),
		gateway.Part(),
		console.Part(),
		otlp.Part(),
		personaldata.Part(),
		embedded.Part(),
	)...)
}
