//go:build integration || full

package baskets_test

import (
	"context"
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch"
	"github.com/cqrsflow/cqrsflow/cqrsflowtest"
	"github.com/cqrsflow/cqrsflow/cqrsflowtest/containers"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop"
	"github.com/cqrsflow/cqrsflow/examples/shop/baskets"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/dockerserver"
	"github.com/cqrsflow/cqrsflow/query"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
)

func TestMain(m *testing.M) {
	if _, err := dockerserver.Host(context.Background()); err != nil && os.Getenv("CQRSFLOW_INTEGRATION") != "require" {
		fmt.Println("SKIP: these tests need Docker:", err)
		return
	}

	parts := append(shop.Parts(), elasticsearch.Part(baskets.Index), cqrsflow.Query(baskets.ByLoyalty))
	cqrsflowtest.MainOn(m, containers.Start, cqrsflow.Config{}, parts...)
}

func TestByLoyalty(t *testing.T) {
	buy(t, "o-1", "ada", "Blue Train")
	buy(t, "o-2", "bea", "Blue Train")
	buy(t, "o-3", "bea", "Ascension")
	cqrsflowtest.AwaitIdle(t) // A reactor updates the customers, and then the index updates their orders.

	got, err := cqrsflow.RunQuery(t.Context(), cqrsflowtest.Start(t).App, baskets.ByLoyalty,
		query.Param("article", "trian"))

	require.NoError(t, err)
	assert.Equal(t, map[string]int64{"new": 1, "returning": 1}, got.Orders)
}

func buy(t *testing.T, id event.StreamID, buyer, article string) {
	t.Helper()
	orders := cqrsflowtest.Client(t, order.Aggregate)
	line := &orderv1.Line{Sku: "cd", Name: article, Quantity: 1, Price: &typev1.Money{Amount: "9.00", Currency: "USD"}}
	_, err := orders.Do(t.Context(), id, &orderv1.PlaceOrder{Customer: buyer, Lines: []*orderv1.Line{line}})
	require.NoError(t, err)
	_, err = orders.Do(t.Context(), id, &orderv1.PayOrder{})
	require.NoError(t, err)
}
