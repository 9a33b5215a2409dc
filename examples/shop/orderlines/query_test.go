//go:build integration || full

package orderlines_test

import (
	"context"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch"
	"github.com/cqrsflow/cqrsflow/cqrsflowtest"
	"github.com/cqrsflow/cqrsflow/cqrsflowtest/containers"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/examples/shop/orderlines"
	"github.com/cqrsflow/cqrsflow/internal/testkit/dockerserver"
	"github.com/cqrsflow/cqrsflow/producer"
	"github.com/cqrsflow/cqrsflow/query"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
)

func TestMain(m *testing.M) {
	if _, err := dockerserver.Host(context.Background()); err != nil && os.Getenv("CQRSFLOW_INTEGRATION") != "require" {
		fmt.Println("SKIP: these tests need Docker:", err)
		return
	}

	parts := append(shop.Parts(), elasticsearch.Part(orderlines.Index), cqrsflow.Query(orderlines.OverTime))
	cqrsflowtest.MainOn(m, containers.Start, cqrsflow.Config{}, parts...)
}

func TestOverTime(t *testing.T) {
	day := func(month time.Month, day int) time.Time { return time.Date(2026, month, day, 0, 0, 0, 0, time.UTC) }
	price := &typev1.Money{Amount: "9.00", Currency: "USD"}
	lines := []*orderv1.Line{{Sku: "cd", Quantity: 2, Price: price}, {Sku: "lp", Quantity: 1, Price: price}}
	orders := cqrsflowtest.Client(t, order.Aggregate)
	place := &orderv1.PlaceOrder{Customer: "ada", Lines: lines}
	_, err := orders.Do(t.Context(), "o-1", place, producer.WithTime(day(time.January, 30)))
	require.NoError(t, err)
	add := &orderv1.AddLine{Sku: "dvd", Quantity: 4, Price: price}
	_, err = orders.Do(t.Context(), "o-1", add, producer.WithTime(day(time.March, 2)))
	require.NoError(t, err)
	cqrsflowtest.AwaitIdle(t)

	app := cqrsflowtest.Start(t).App
	got, err := cqrsflow.RunQuery(t.Context(), app, orderlines.OverTime, query.Param("per", "month"))
	require.NoError(t, err)
	assert.Equal(t, []orderlines.Period{
		{Start: day(time.January, 1), Lines: 2, Units: 3},
		{Start: day(time.March, 1), Lines: 1, Units: 4},
	}, got.Periods)

	got, err = cqrsflow.RunQuery(t.Context(), app, orderlines.OverTime, query.Param("sku", "cd"))
	require.NoError(t, err)
	assert.Equal(t, []orderlines.Period{{Start: day(time.January, 30), Lines: 1, Units: 2}}, got.Periods)

	_, err = cqrsflow.RunQuery(t.Context(), app, orderlines.OverTime, query.Param("per", "fortnight"))
	assert.ErrorIs(t, err, event.ErrInvalid)
}
