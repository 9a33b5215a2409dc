//go:build integration || full

package rebuild_test

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/internal/lists"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// faultyModel is a later release that fails for one order.
type faultyModel struct{ laterModel }

func rejectFirstOrder(b *readmodel.Batch) error {
	for i := range b.Events {
		if b.Events[i].Stream == "o-0" {
			return readmodel.Reject(&b.Events[i], errors.New("a fault of this release"))
		}
	}

	return nil
}

func (m faultyModel) Apply(ctx context.Context, tx pgx.Tx, b *readmodel.Batch) error {
	return cmp.Or(rejectFirstOrder(b), m.laterModel.Apply(ctx, tx, b))
}

func (m faultyModel) Queue(ctx context.Context, q *pgx.Batch, b *readmodel.Batch, current readmodel.Tables) error {
	return cmp.Or(rejectFirstOrder(b), m.laterModel.Queue(ctx, q, b, current))
}

func TestAVersionWithNewDeadLettersWaitsForAnOperator(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.sell(5)
	f.startProcess().awaitReady(t)
	projection := projections(t)[0]
	projection.Model = faultyModel{laterModel{projection.Model.(lists.Model)}}
	faulty := f.startProcessWith(projection)
	poll.Until(t, "the new version waits", func() bool {
		_, reason := faulty.drivers["orders"].Ready()
		return strings.Contains(reason, "waits for an operator")
	})
	f.awaitTotals("while the version waits")

	var dead []jobs.Job
	require.NoError(t, f.store.EachJob(t.Context(), "orders", func(job jobs.Job) { dead = append(dead, job) }))
	require.NoError(t, f.store.ChangeJobs(t.Context(), jobs.Drop, dead))
	faulty.awaitReady(t)
	assert.Equal(t, []int64{4}, f.queryInts(`SELECT count(*) FROM cqrsflow_views.orders`, 1))
}

func TestAVersionIsFilledOnlyWithAllItsRows(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.sell(200)
	f.batchRecords = 2
	f.startProcessWith(projections(t)[0])
	var got []int64
	poll.Until(t, "the list is filled", func() bool {
		got = f.queryInts(`SELECT filled_version, (SELECT count(*) FROM cqrsflow_views.orders)
			FROM cqrsflow_meta.consumers WHERE consumer = 'orders'`, 2)
		return got[0] != 0
	})
	assert.Equal(t, []int64{1, 200}, got)
}
