// Command orders is cqrsflow's side of the comparison in the folder "benchmarks": the orders of the sample shop, with
// their validation rules, policies, history, list and search. It uses only the public API.
//
// It is in this module so that it is built with the same versions of its dependencies as cqrsflow.
package main

import (
	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/cli"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
)

func main() {
	cli.Main(
		cqrsflow.Aggregate(order.Aggregate, cqrsflow.List(order.Fields...), cqrsflow.Search(order.Texts...)),
		cqrsflow.ProtoFiles(order.Schema),
		cqrsflow.Policies(order.Policies),
	)
}
