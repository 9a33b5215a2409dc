// Command benchorders is cqrsflow's side of the comparison in the folder "benchmarks": the orders of the sample shop,
// with their validation rules, policies, history, list and search. It uses only the public API.
//
// It is in this module so that it is built with the same versions of its dependencies as cqrsflow.
package main

import (
	"os"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/auth/accounts"
	"github.com/cqrsflow/cqrsflow/cli"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	"github.com/cqrsflow/cqrsflow/gateway"
)

func main() {
	parts := []cqrsflow.Part{
		cqrsflow.Aggregate(order.Aggregate, cqrsflow.List(order.Fields...), cqrsflow.Search(order.Texts...)),
		cqrsflow.ProtoFiles(order.Schema),
		cqrsflow.Policies(order.Policies),
	}

	// Only the queries need the accounts, whose idle partitions would slow the brokers down in the other parts.
	if os.Getenv("BENCHORDERS_GATEWAY") != "" {
		parts = append(parts, gateway.Part(), accounts.Part())
	}

	cli.Main(parts...)
}
