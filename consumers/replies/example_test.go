package replies_test

import (
	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/cli"
	"github.com/cqrsflow/cqrsflow/consumers/replies"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
)

// The service "billing" finds the outcomes of its commands in the topic billing.replies.
func ExampleConfig_Part() {
	cli.Main(
		cqrsflow.Aggregate(order.Aggregate),
		replies.Config{Topics: []string{"billing=billing.replies"}}.Part(),
	)
}
