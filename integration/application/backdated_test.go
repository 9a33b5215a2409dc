//go:build integration || full

package application_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/producer"
	"github.com/cqrsflow/cqrsflow/query"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
)

func TestStateAtAnEffectiveTimeNamesItsOmittedVersions(t *testing.T) {
	t.Parallel()
	app := run(t, shop.Parts()...)
	orders, err := cqrsflow.Client(app, order.Aggregate)
	require.NoError(t, err)
	day := func(n int) time.Time { return time.Date(2026, time.March, n, 0, 0, 0, 0, time.UTC) }
	usd := func(amount string) *typev1.Money { return &typev1.Money{Amount: amount, Currency: "USD"} }
	var last event.Position
	sendOn := func(n int, command proto.Message) {
		done, err := orders.Do(t.Context(), "o-1", command, producer.WithTime(day(n)))
		require.NoError(t, err)
		last = done.Position
	}
	stateOn := func(n int) query.Row[*order.State] {
		row, err := cqrsflow.Read(app, order.Aggregate).
			State(t.Context(), "o-1", query.EffectiveAt(day(n)), query.After(last))
		require.NoError(t, err)
		return row
	}

	sendOn(1, &orderv1.PlaceOrder{Customer: "ada", Lines: []*orderv1.Line{{Sku: "a", Quantity: 1, Total: usd("10")}}})
	sendOn(26, &orderv1.AddLine{Sku: "b", Quantity: 1, Total: usd("5")})
	sendOn(11, &orderv1.AddLine{Sku: "c", Quantity: 1, Total: usd("1")})
	sendOn(28, &orderv1.PayOrder{})

	between := stateOn(21)
	assert.Equal(t, "11.00", between.State.GetTotal().GetAmount())
	assert.EqualValues(t, 3, between.Version)
	assert.Equal(t, query.Omitted{Count: 1, Versions: []event.Version{2}}, between.Omitted)
	assert.Zero(t, stateOn(5).Omitted, "the versions after the state's own version do not count")
	assert.Zero(t, stateOn(27).Omitted)
	assert.Equal(t, "16.00", stateOn(27).State.GetTotal().GetAmount())
}
