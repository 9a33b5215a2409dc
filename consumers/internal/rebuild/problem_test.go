//go:build integration || full

package rebuild_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// contendedStore fails the first switch. Later attempts learn nothing, as if another process had the lock.
type contendedStore struct {
	rebuild.Store
	attempts atomic.Int64
}

func (s *contendedStore) Switch(context.Context, int, rebuild.Ends) (bool, error) {
	if s.attempts.Add(1) == 1 {
		return false, errors.New("a view is in the way")
	}

	return false, nil
}

func TestTheProblemOfASwitchOutlastsTheAttempt(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.sell(3)
	contended := &contendedStore{}
	f.wrapStore = func(store rebuild.Store) rebuild.Store {
		contended.Store = store
		return contended
	}
	driver := f.startProcessWith(projections(t)[0]).drivers["orders"]

	f.rebuild("orders")
	poll.Until(t, "further attempts have ended", func() bool { return contended.attempts.Load() > 2 })
	general, ofRebuild := driver.Problems()
	assert.Equal(t, "cannot switch to version 2: a view is in the way", ofRebuild)
	assert.Empty(t, general)
}

func TestATransactionThatBlocksTheSwitchIsReported(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.sell(3)
	process := f.startProcessWith(projections(t)[0])
	process.awaitReady(t)
	driver := process.drivers["orders"]
	report, err := f.store.Pool().Pool.Begin(t.Context())
	require.NoError(t, err)
	defer func() { _ = report.Rollback(t.Context()) }()
	pgtest.Exec(t, report, `SELECT FROM cqrsflow_views.orders`)

	await := f.rebuild("orders")
	poll.Until(t, "it is reported", func() bool { return strings.Contains(driver.Problem(), "a long transaction") })

	require.NoError(t, report.Commit(t.Context()))
	await()
	poll.Until(t, "the problem has ended", func() bool { return driver.Problem() == "" })
}

// delayReaders locks a table until a statement has waited longer than the timeout of limitStatements.
func (f *fixture) delayReaders(table string) {
	ctx := f.t.Context()
	lock, err := f.store.Pool().Pool.Begin(ctx)
	if !assert.NoError(f.t, err) {
		return
	}

	_, err = lock.Exec(ctx, "LOCK "+table)
	assert.NoError(f.t, err)
	go func() {
		defer func() { _ = lock.Rollback(context.WithoutCancel(ctx)) }()
		_ = poll.Try(time.Minute, func() error {
			err := f.store.Pool().QueryRow(ctx, `SELECT FROM pg_stat_activity WHERE datname = current_database()
				AND wait_event_type = 'Lock' AND query_start < now() - interval '1.5s'`).Scan()
			if ctx.Err() != nil {
				return nil
			}

			return err
		})
	}()
}

// limitStatements returns a store whose statements time out after a second.
func (f *fixture) limitStatements() *postgres.Store {
	store, err := postgres.Open(f.t.Context(), postgres.Config{URL: f.url + "&statement_timeout=1000"})
	require.NoError(f.t, err)
	f.t.Cleanup(store.Close)
	return store
}

func TestVerifyAndCountsOutlastAStatementTimeout(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.sell(3)
	orders := projections(t)[0]
	f.startProcessWith(orders).awaitReady(t)
	limited := f.limitStatements()

	cfg := runner.Config{
		Client:     f.log.Client(),
		Aggregates: logtest.Types(t, "order"),
		Logger:     slog.New(slog.DiscardHandler),
	}
	var once sync.Once
	comparison, err := limited.Verify(t.Context(), orders, cfg, func(done, total int64) {
		if done == total {
			once.Do(func() { f.delayReaders("cqrsflow_orders_v2.states") })
		}
	})
	require.NoError(t, err)
	assert.EqualValues(t, 3, comparison.Rows)

	f.rebuild("orders")()
	f.delayReaders("cqrsflow_orders_v1.states")
	counts, err := limited.Counts(t.Context(), "orders")
	require.NoError(t, err)
	assert.NotEmpty(t, counts)
}
