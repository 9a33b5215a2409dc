package elasticsearch_test

import (
	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/cli"
	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
)

// Elasticsearch runs the full-text search of all lists that have one.
func ExampleConfig_Part() {
	cli.Main(
		cqrsflow.Aggregate(order.Aggregate, cqrsflow.Search("notes.text")),
		elasticsearch.Config{URL: []string{"http://localhost:9200"}}.Part(),
	)
}
