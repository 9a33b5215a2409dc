package readstore_test

import (
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/searchtest"
)

func TestCountsAndRowsHaveOneSnapshot(t *testing.T) {
	t.Parallel()
	s := searchtest.New(t, pgtest.URL(t), searchtest.Sales(t), listing.Options{List: []string{"customer"}})
	s.Put("a", searchtest.Sale("ada", "1.00", "USD", "Kind of Blue", ""))
	s.Put("b", searchtest.Sale("bea", "1.00", "USD", "Blue Train", ""))
	ctx := t.Context()
	pool := s.Store.Pool()

	// Only the rows need the dead letters. A separate statement for a count would not wait for the deletion.
	deletion, err := pool.Begin(ctx)
	require.NoError(t, err)
	defer func() { _ = deletion.Rollback(ctx) }()
	table := pgx.Identifier{pool.Version(s.List.Name(), 1), "states"}.Sanitize()
	_, err = deletion.Exec(ctx, pool.SQL("LOCK {meta}.dead_letters; DELETE FROM "+table+" WHERE id = 'a'"))
	require.NoError(t, err)

	var found readstore.Found
	listed := make(chan error, 1)
	go func() {
		var err error
		found, err = s.States.List(ctx, readstore.StateFilter{Limit: 10, Count: true, Facets: s.List.Fields})
		listed <- err
	}()
	poll.Until(t, "the list waits for the lock", func() (isWaiting bool) {
		const sql = "SELECT EXISTS (SELECT FROM pg_locks WHERE pg_backend_pid() = ANY (pg_blocking_pids(pid)))"
		require.NoError(t, deletion.QueryRow(ctx, sql).Scan(&isWaiting))
		return isWaiting
	})
	require.NoError(t, deletion.Commit(ctx))

	require.NoError(t, <-listed)
	assert.Len(t, found.Items, 1)
	assert.Equal(t, 1, found.Total)
	assert.Len(t, found.Facets["customer"], 1)
}
