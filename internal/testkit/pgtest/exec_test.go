package pgtest_test

import (
	"context"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

func TestMain(m *testing.M) { pgtest.Main(m) }

// A reader locks the tables c and a, while Exec drops a, b and c. A lock on b delays Exec until the reader waits for a.
// Exec is therefore the last to wait, and the one that PostgreSQL aborts.
func TestExecRepeatsAStatementAfterADeadlock(t *testing.T) {
	ctx := t.Context()
	pool, err := pgxpool.New(ctx, pgtest.URL(t))
	require.NoError(t, err)
	t.Cleanup(pool.Close)

	begin := func(sql string) pgx.Tx {
		tx, err := pool.Begin(ctx)
		require.NoError(t, err)
		t.Cleanup(func() { _ = tx.Rollback(context.Background()) })

		_, err = tx.Exec(ctx, sql)
		require.NoError(t, err)
		return tx
	}
	isAwaited := func(table string) func() bool {
		return func() (found bool) {
			const sql = `SELECT EXISTS (SELECT FROM pg_locks WHERE relation = to_regclass($1) AND NOT granted)`
			return pool.QueryRow(ctx, sql, table).Scan(&found) == nil && found
		}
	}

	pgtest.Exec(t, pool, `CREATE TABLE a (); CREATE TABLE b (); CREATE TABLE c ()`)
	delay := begin(`SELECT FROM b`)
	reader := begin(`SET LOCAL deadlock_timeout = '1h'; SELECT FROM c`)

	var background sync.WaitGroup
	t.Cleanup(background.Wait)

	background.Go(func() { pgtest.Exec(t, pool, `DROP TABLE a, b, c`) })
	poll.Until(t, "Exec waits for b", isAwaited("b"))

	background.Go(func() {
		_, err := reader.Exec(ctx, `SELECT FROM a`)
		assert.NoError(t, err)
		assert.NoError(t, reader.Commit(ctx))
	})
	poll.Until(t, "the reader waits for a", isAwaited("a"))

	require.NoError(t, delay.Rollback(ctx))
	background.Wait()

	var isDropped bool
	require.NoError(t, pool.QueryRow(ctx, `SELECT to_regclass('a') IS NULL`).Scan(&isDropped))
	assert.True(t, isDropped)
}
