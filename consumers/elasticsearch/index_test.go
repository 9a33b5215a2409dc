package elasticsearch_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop"
	"github.com/cqrsflow/cqrsflow/examples/shop/baskets"
	"github.com/cqrsflow/cqrsflow/examples/shop/customer"
	customerv1 "github.com/cqrsflow/cqrsflow/examples/shop/customer/v1"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
)

func TestMistakesInAnIndexAreNamed(t *testing.T) {
	type index = elasticsearch.Index
	document := func(*elasticsearch.Source, *orderv1.OrderState) any { return nil }
	joining := func(join elasticsearch.Joiner) func(*index) {
		return func(x *index) { x.Documents = elasticsearch.From(order.Aggregate, document, join) }
	}
	byField := func(field string) func(*index) {
		return joining(elasticsearch.Join[*customerv1.Customer](customer.Aggregate, field))
	}
	defined := func(text string) func(*index) { return func(x *index) { x.Definition = text } }

	for want, change := range map[string]func(*index){
		"its Version is 0":      func(x *index) { x.Version = 0 },
		"lower case letters":    func(x *index) { x.Name = "My Index" },
		"the plural of order":   func(x *index) { x.Name = "orders" },
		"has this one":          func(x *index) { x.Name = "daily_sales" },
		"only built-in indexes": func(x *index) { x.Name = "my_search" },
		"pass a function": func(x *index) {
			x.Documents = elasticsearch.From[*orderv1.OrderState, *orderv1.OrderState](order.Aggregate, nil)
		},
		"it has no Documents": func(x *index) { x.Documents = elasticsearch.Documents{} },

		"not JSON: line 2":            defined("{\n,}"),
		`unknown field "mapping"`:     defined(`{"mapping": {}}`),
		"mappings.properties":         defined(`{}`),
		"remove mappings._source":     defined(`{"mappings": {"_source": {"enabled": false}}}`),
		`rename the field "cqrsflow"`: defined(`{"mappings": {"properties": {"cqrsflow": {}}}}`),

		`the join of the field "custmer"`:          byField("custmer"),
		`add "cancel_reason" to the cqrsflow.List`: byField("cancel_reason"),
		"must be a single text":                    byField("total"),

		"the view of customers is a *customerv1.Customer,": joining(
			elasticsearch.Join[*customerv1.CustomerState](customer.Aggregate, "customer")),
	} {
		changed := baskets.Index
		change(&changed)

		_, err := program.New(append(shop.Parts(), elasticsearch.Part(changed))...)

		require.ErrorIs(t, err, event.ErrConfig, want)
		assert.ErrorContains(t, err, want)
	}
}

func TestJoinedAggregateNeedsAList(t *testing.T) {
	_, err := program.New(cqrsflow.Aggregate(order.Aggregate, cqrsflow.List("customer")),
		cqrsflow.Aggregate(customer.Aggregate), elasticsearch.Part(baskets.Index))

	assert.ErrorContains(t, err, "no list of customers")
}

func TestQueryOfAnIndexCannotApplyRelations(t *testing.T) {
	owned := baskets.ByLoyalty
	owned.Relations = []string{"owner"}

	_, err := program.New(append(shop.Parts(), elasticsearch.Part(baskets.Index), cqrsflow.Query(owned))...)

	assert.ErrorContains(t, err, "cannot have Relations")
}
