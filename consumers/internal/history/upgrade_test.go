//go:build integration || full

package history_test

import (
	"context"
	"io/fs"
	"testing"
	"testing/fstest"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/internal/history"
	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// nextModel is the history of a later release, which adds a column without a rebuild.
type nextModel struct {
	history.Model
	files fs.FS
}

func (m nextModel) Migrations() fs.FS { return m.files }

// nextMigration locks the views before their table, in the order of readers.
const nextMigration = `-- +goose Up
LOCK TABLE tenant_events;
ALTER TABLE events ADD COLUMN added bigint;
CREATE OR REPLACE VIEW served_events AS SELECT *, 0 AS added FROM complete_events;
CREATE OR REPLACE VIEW tenant_events AS SELECT * FROM served_events;
`

// oldInsert stores the event with the version $1 as a release without that column does.
const oldInsert = `INSERT INTO cqrsflow_history_v1.events (aggregate, stream, version, type, time, recorded_time,
	content_type, data, command_offset, last_of_command, partition, event_offset)
	VALUES ('order', 'o-1', $1, 'order.v1.OrderPlaced', now(), now(), 'application/json', '{}', $1, true, 0, $1)`

// oldDatabase is a database that has been created for history.Model, and contains one event.
type oldDatabase struct {
	config postgres.Config
	next   nextModel
	store  *postgres.Store
}

func newOldDatabase(t *testing.T) *oldDatabase {
	t.Helper()
	files := history.Model{}.Migrations()
	names, err := fs.Glob(files, "*.sql")
	require.NoError(t, err)
	next := fstest.MapFS{"00099_next.sql": {Data: []byte(nextMigration)}}
	for _, name := range names {
		text, err := fs.ReadFile(files, name)
		require.NoError(t, err)
		next[name] = &fstest.MapFile{Data: text}
	}

	db := &oldDatabase{config: postgres.Config{URL: pgtest.URL(t)}, next: nextModel{files: next}}
	require.NoError(t, postgres.Migrate(t.Context(), db.config, history.Model{}))

	db.store, err = postgres.Open(t.Context(), db.config)
	require.NoError(t, err)
	t.Cleanup(db.store.Close)

	_, err = db.store.Pool().Exec(t.Context(), oldInsert, 1)
	require.NoError(t, err)
	return db
}

func (db *oldDatabase) upgrade(ctx context.Context) error {
	return postgres.Migrate(ctx, db.config, db.next)
}

// lock executes a statement in a transaction that stays open, and so keeps its locks.
func (db *oldDatabase) lock(t *testing.T, sql string) pgx.Tx {
	t.Helper()
	tx, err := db.store.Pool().Begin(t.Context())
	require.NoError(t, err)
	t.Cleanup(func() { _ = tx.Rollback(context.Background()) })

	_, err = tx.Exec(t.Context(), sql)
	require.NoError(t, err)
	return tx
}

// awaitBlocked waits until n sessions wait for the lock on a table or a view.
func (db *oldDatabase) awaitBlocked(t *testing.T, n int) {
	t.Helper()
	poll.Until(t, "the sessions wait for their locks", func() bool {
		return count(t, db.store,
			`SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'relation'`) == n
	})
}

// requireEvents checks that both views of events have the new column, and checks their number of rows.
func (db *oldDatabase) requireEvents(t *testing.T, want int) {
	t.Helper()
	for _, view := range []string{"history_events", "all_history_events"} {
		query := "SELECT count(*) FROM cqrsflow_views." + view + " WHERE added = 0"
		require.Equal(t, want, count(t, db.store, query), view)
	}
}

func TestUpgradeThatAddsAColumn(t *testing.T) {
	t.Run("the old release still starts and writes", func(t *testing.T) {
		db := newOldDatabase(t)
		require.NoError(t, db.upgrade(t.Context()))
		require.NoError(t, postgres.Migrate(t.Context(), db.config, history.Model{}))

		_, err := db.store.Pool().Exec(t.Context(), oldInsert, 2)
		require.NoError(t, err)
		db.requireEvents(t, 2)
	})

	t.Run("the next start replaces the views if the first start could not", func(t *testing.T) {
		db := newOldDatabase(t)
		tx := db.lock(t, "ALTER VIEW cqrsflow_views.all_history_events RESET (security_barrier)") // locks only the view
		require.ErrorContains(t, db.upgrade(t.Context()), "lock timeout")
		require.NoError(t, tx.Rollback(t.Context()))

		require.NoError(t, db.upgrade(t.Context()))
		db.requireEvents(t, 1)
	})

	t.Run("a reader does not deadlock with the migration", func(t *testing.T) {
		db := newOldDatabase(t)
		tx := db.lock(t, "SELECT FROM cqrsflow_views.all_history_events")

		errs := make(chan error, 2)
		go func() { errs <- db.upgrade(t.Context()) }()
		db.awaitBlocked(t, 1)
		go func() {
			_, err := db.store.Pool().Exec(t.Context(), "SELECT FROM cqrsflow_views.history_events")
			errs <- err
		}()
		db.awaitBlocked(t, 2)
		require.NoError(t, tx.Rollback(t.Context()))

		require.NoError(t, <-errs)
		require.NoError(t, <-errs)
		db.requireEvents(t, 1)
	})
}

// otherModel is the history of a release with another schema version.
type otherModel struct {
	history.Model
	schemaVersion int
}

func (m otherModel) SchemaVersion() int { return m.schemaVersion }

// storeWithExpiredOutcome returns a store whose history has the given schema version, and one outcome that is not in
// the log.
func storeWithExpiredOutcome(t *testing.T, schemaVersion int) *postgres.Store {
	t.Helper()
	ctx := t.Context()
	config := postgres.Config{URL: pgtest.URL(t)}
	require.NoError(t, postgres.Migrate(ctx, config, otherModel{schemaVersion: schemaVersion}))
	store, err := postgres.Open(ctx, config)
	require.NoError(t, err)
	t.Cleanup(store.Close)

	_, err = store.Pool().Exec(ctx, `INSERT INTO cqrsflow_history_v1.eventless (aggregate, stream, command_id, kind,
		version, replayed, recorded_time, partition, command_offset, outcome_offset, dead_lettered)
		VALUES ('order', 'o-1', 'old', 2, 0, false, now(), 0, 1, 1, false)`)
	require.NoError(t, err)
	return store
}

// rebuildWith creates a version with the current schema version, fills it with statements instead of a log, and returns
// the error of the switch to it.
func rebuildWith(t *testing.T, store *postgres.Store, statements ...string) error {
	t.Helper()
	ctx := t.Context()
	versions, err := store.Versions(history.Model{})
	require.NoError(t, err)
	next, _, err := versions.Begin(ctx)
	require.NoError(t, err)
	_, err = versions.Prepare(ctx, next.Number)
	require.NoError(t, err)
	for _, statement := range statements {
		pgtest.Exec(t, store.Pool(), statement)
	}

	emptyLog := func(context.Context) ([]runner.End, error) { return []runner.End{{}}, nil }
	switched, err := versions.Switch(ctx, next.Number, emptyLog)
	require.Equal(t, err == nil, switched, "whether readers have switched")
	return err
}

func TestExpiredOutcomesSurviveAnotherSchemaVersion(t *testing.T) {
	const outcomes = `SELECT count(*) FROM cqrsflow_views.history_outcomes`
	current := history.Model{}.SchemaVersion()

	t.Run("upgrade", func(t *testing.T) {
		store := storeWithExpiredOutcome(t, current-1)

		require.NoError(t, rebuildWith(t, store))
		require.Equal(t, 1, count(t, store, outcomes))
	})

	t.Run("rollback of a release that has added a column", func(t *testing.T) {
		store := storeWithExpiredOutcome(t, current+1)
		_, err := store.Pool().Exec(t.Context(), `ALTER TABLE cqrsflow_history_v1.eventless ADD added bigint`)
		require.NoError(t, err)

		require.NoError(t, rebuildWith(t, store))
		require.Equal(t, 1, count(t, store, outcomes))
	})

	t.Run("readers do not switch if the outcomes cannot be copied", func(t *testing.T) {
		store := storeWithExpiredOutcome(t, current+1)
		_, err := store.Pool().Exec(t.Context(), `ALTER TABLE cqrsflow_history_v1.eventless RENAME code TO renamed`)
		require.NoError(t, err)

		require.ErrorContains(t, rebuildWith(t, store), "copy old outcomes")
		require.Equal(t, 1, count(t, store, outcomes))
	})
}

// explainingTx runs a statement with EXPLAIN ANALYZE, and keeps the plan.
type explainingTx struct {
	pgx.Tx
	plan *string
}

func (tx explainingTx) Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error) {
	return pgconn.CommandTag{}, tx.QueryRow(ctx, "EXPLAIN (ANALYZE, FORMAT YAML) "+sql, args...).Scan(tx.plan)
}

func TestInheritComparesEachOutcomeWithFewOthers(t *testing.T) {
	const outcomes = 2000
	write(t, openMigratedStore(t), func(tx pgx.Tx) error {
		pgtest.Exec(t, tx, `INSERT INTO eventless (aggregate, stream, command_id, kind, version, replayed,
				recorded_time, partition, command_offset, outcome_offset, dead_lettered)
			SELECT 'guest', 'g', 'c', 2, 1, false, now(), n % 2, n, n, false FROM generate_series(1, $1::integer) n`,
			outcomes)
		pgtest.Exec(t, tx, `CREATE SCHEMA former; CREATE TABLE former.eventless AS SELECT * FROM eventless;
			DELETE FROM eventless WHERE outcome_offset <= 1000;
			SET LOCAL enable_nestloop = off`) // PostgreSQL chooses such a plan for larger tables.

		var plan string
		require.NoError(t, history.Model{}.Inherit(t.Context(), explainingTx{tx, &plan}, "former"))

		var rows int
		require.NoError(t, tx.QueryRow(t.Context(), `SELECT count(*) FROM eventless`).Scan(&rows))
		require.Equal(t, outcomes, rows)
		require.Regexp(t, `Rows Removed by Join Filter: \d{1,4}\n`, plan)
		return nil
	})
}
