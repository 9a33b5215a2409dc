package shop_test

import (
	"flag"
	"testing"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch"
	"github.com/cqrsflow/cqrsflow/cqrsflowtest"
	"github.com/cqrsflow/cqrsflow/examples/shop"
	"github.com/cqrsflow/cqrsflow/examples/shop/baskets"
	"github.com/cqrsflow/cqrsflow/examples/shop/orderlines"
)

var update = flag.Bool("update", false, "write golden files")

// This test fails if a version number was forgotten, or if the shop would misread its recorded events.
func TestVersions(t *testing.T) {
	parts := append(shop.Parts(), elasticsearch.Part(orderlines.Index, baskets.Index))
	cqrsflowtest.GoldenVersions(t, "testdata/versions.sum", *update, parts...)
}
