//go:build integration || full

package lists_test

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/enginetest"
	"github.com/cqrsflow/cqrsflow/consumers/internal/lists"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

func TestEventsAreNotCopiedAndARepeatedBatchDecodesThemAgain(t *testing.T) {
	t.Parallel()
	types := logtest.Types(t, "order")
	orders := *types["order"]
	original := orders.Funcs
	var copies, applied atomic.Int64
	orders.Funcs.Copy = func(value any) any {
		if _, isEvent := value.(*orderv1.OrderPlaced); isEvent {
			copies.Add(1)
		}

		return original.Copy(value)
	}
	orders.Funcs.Apply = func(state, e any) any {
		e.(*orderv1.OrderPlaced).Customer += "!"
		state = original.Apply(state, e)
		if applied.Add(1) == 1 {
			panic("the first attempt fails after it has modified the event")
		}

		return state
	}

	list, err := listing.New(&orders, enginetest.Orders)
	require.NoError(t, err)
	log := logtest.New(t, 1, "order")
	log.Append(t, "order", logtest.One("o-1", &orderv1.OrderPlaced{Customer: "ada"}))
	store := enginetest.OpenStore(t, pgtest.URL(t), lists.Model{List: list})
	projector, err := enginetest.NewRunner(store, lists.Projection(list), 1,
		enginetest.RunnerConfig{Client: log.Client(), Aggregates: types, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)

	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- projector.Run(ctx) }()
	var customer string
	poll.Until(t, "the order has a row", func() bool {
		return store.Pool().QueryRow(ctx, `SELECT state->>'customer' FROM {views}.orders`).Scan(&customer) == nil
	})
	cancel()
	require.NoError(t, <-done)

	assert.Equal(t, "ada!", customer)
	assert.Zero(t, copies.Load())
}
