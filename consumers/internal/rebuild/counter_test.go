//go:build integration || full

package rebuild_test

import (
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/internal/custom"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// A row that changes for each event gets slower with each version that an open transaction keeps. These tests check
// that the transactions stay short.

func TestHandlersGetSmallTransactions(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.batchRecords = 0 // the default

	const count = 3000
	shipment := logtest.Command{Stream: "o-1", Events: events(&orderv1.OrderShipped{})}
	commands := make([]logtest.Command, count)
	for i := range commands {
		commands[i] = shipment
	}

	f.log.Append(t, "order", commands...)
	handler := projection.On(func(q *pgx.Batch, _ *event.Recorded, _ *orderv1.OrderShipped) {
		q.Queue(`INSERT INTO shipments VALUES (txid_current())`)
	})
	shipments := custom.ProjectionOf(projection.Spec{On: []projection.Handler{handler}})
	shipments.Model = f.customProjection("shipments", "CREATE TABLE shipments (transaction bigint);", handler).Model
	f.startProcessWith(shipments).awaitReady(t)

	poll.Until(t, "all events are applied", func() bool {
		return f.queryInt(`SELECT count(*) FROM cqrsflow_views.shipments`) == count
	})
	largest := f.queryInt(`SELECT count(*) FROM cqrsflow_views.shipments GROUP BY transaction ORDER BY 1 DESC LIMIT 1`)
	require.LessOrEqual(t, largest, 500)
}

// The verification includes the orders that arrive while it replays the log, so it has taken its snapshot afterwards.
func TestVerifyReplaysTheLogBeforeItTakesItsSnapshot(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.sell(40)
	f.startProcess().awaitReady(t)
	f.awaitTotals("before the verification")

	var once sync.Once
	got, err := f.store.Verify(t.Context(), projections(t)[0], runner.Config{
		Client:         f.log.Client(),
		Aggregates:     logtest.Types(t, "order", "customer"),
		SessionTimeout: 6 * time.Second,
		Logger:         slog.New(slog.DiscardHandler),
	}, func(int64, int64) {
		once.Do(func() {
			f.sell(10)
			f.awaitTotals("during the verification")
		})
	})
	require.NoError(t, err)
	assert.Zero(t, got.Drift)
	assert.EqualValues(t, 50, got.Rows)
}
