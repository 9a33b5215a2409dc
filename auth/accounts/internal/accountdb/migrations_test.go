package accountdb_test

import (
	"fmt"
	"os"
	"testing"
	"testing/fstest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/accountdb"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
)

// withoutAuditKey is the last migration after which the table audit has no primary key.
const withoutAuditKey = 6

// migrateUpTo applies the migrations up to a number.
func migrateUpTo(t *testing.T, db pg.Database, last int) {
	t.Helper()
	entries, err := os.ReadDir("migrations")
	require.NoError(t, err)

	files := fstest.MapFS{}
	for _, entry := range entries[:last] {
		path := "migrations/" + entry.Name()
		text, err := os.ReadFile(path)
		require.NoError(t, err)
		files[path] = &fstest.MapFile{Data: text}
	}

	require.NoError(t, pg.Schema{Name: pg.Names{}.Accounts(), Files: files}.Up(t.Context(), db))
}

// openWithoutAuditKey returns a database in which two rows of the table audit are equal, and belong to an old session.
func openWithoutAuditKey(t *testing.T) (pg.Database, *pgxpool.Pool) {
	t.Helper()
	db := pg.Database{URL: pgtest.URL(t)}
	migrateUpTo(t, db, withoutAuditKey)

	cfg, err := accountdb.PoolConfig(db)
	require.NoError(t, err)
	pool, err := pgxpool.NewWithConfig(t.Context(), cfg)
	require.NoError(t, err)
	t.Cleanup(pool.Close)

	pgtest.Exec(t, pool, `INSERT INTO cqrsflow_accounts.audit VALUES
		('2001-01-01', 'ada', 's-1', 'SessionStarted', 'ada'),
		('2001-01-01', 'ada', 's-1', 'SessionStarted', 'ada'),
		('2001-01-02', 'ada', NULL, 'UserErased', 'operator')`)
	return db, pool
}

func auditRows(t *testing.T, db pg.Querier) (rows []string) {
	t.Helper()
	const sql = `SELECT ARRAY(
		SELECT (at, user_id, session_id, event, changed_by)::text FROM cqrsflow_accounts.audit ORDER BY 1)`
	require.NoError(t, db.QueryRow(t.Context(), sql).Scan(&rows))
	return rows
}

func TestPublishedAuditIsMigratedAndPruned(t *testing.T) {
	t.Parallel()
	db, pool := openWithoutAuditKey(t)
	store := accountdb.New(pool, "", time.Now)
	pgtest.Exec(t, pool, "CREATE PUBLICATION everything FOR ALL TABLES")
	require.ErrorContains(t, store.Prune(t.Context()), "replica identity")
	before := auditRows(t, pool)

	require.NoError(t, accountdb.Migrate(t.Context(), db, ""))
	require.Equal(t, before, auditRows(t, pool))

	require.NoError(t, store.Prune(t.Context()))
	require.Equal(t, before[2:], auditRows(t, pool), "only the erasure must remain")
}

// During a rolling update, processes that do not know the key write between the migrations.
func TestAuditIsWrittenWhileItGetsItsKey(t *testing.T) {
	t.Parallel()
	db, pool := openWithoutAuditKey(t)
	store := accountdb.New(pool, "", nil)
	want := len(auditRows(t, pool))

	for last := withoutAuditKey; last <= withoutAuditKey+3; last++ {
		migrateUpTo(t, db, last)
		id := fmt.Sprint("u-", last)
		_, err := store.Users.Do(t.Context(), id, register(id+"@example.org"))
		require.NoError(t, err)
		want++
	}

	require.Len(t, auditRows(t, pool), want)
}

// Export takes its snapshot before it reads the table, so the migrations can run in between.
func TestOlderSnapshotSeesTheMigratedAudit(t *testing.T) {
	t.Parallel()
	db, pool := openWithoutAuditKey(t)
	before := auditRows(t, pool)
	backup, err := pool.BeginTx(t.Context(), pgx.TxOptions{IsoLevel: pgx.RepeatableRead})
	require.NoError(t, err)
	defer func() { _ = backup.Rollback(t.Context()) }()
	_, err = backup.Exec(t.Context(), "SELECT 1")
	require.NoError(t, err)

	require.NoError(t, accountdb.Migrate(t.Context(), db, ""))
	require.Equal(t, before, auditRows(t, backup))
}
