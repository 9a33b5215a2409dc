package postgres_test

import (
	"context"
	"log/slog"
	"testing"
	"testing/fstest"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/internal/custom"
	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

const numbersMigration = `-- +goose Up
CREATE TABLE numbers (n integer);
INSERT INTO numbers SELECT generate_series(1, 20000);
CREATE FUNCTION twice(n integer) RETURNS integer IMMUTABLE RETURN 2 * n;
`

// indexFixture has an active version that lacks an index. No index can be completed until the writer commits.
type indexFixture struct {
	t        *testing.T
	store    *postgres.Store
	versions *postgres.Versions
	writer   pgx.Tx
}

func newIndexFixture(t *testing.T) *indexFixture { return newIndexFixtureAt(t, "") }

func newIndexFixtureAt(t *testing.T, urlParameters string) *indexFixture {
	t.Parallel()
	model := custom.FromSpec(projection.Spec{
		Name: "numbers", SchemaVersion: 1,
		Migrations: fstest.MapFS{"00001_numbers.sql": {Data: []byte(numbersMigration)}},
		Indexes:    map[string]string{"doubled": "numbers(twice(n)) WHERE n > 0"},
	})
	cfg := postgres.Config{URL: pgtest.URL(t) + urlParameters, Logger: slog.New(slog.DiscardHandler)}
	require.NoError(t, postgres.Migrate(t.Context(), cfg, model))
	store, err := postgres.Open(t.Context(), cfg)
	require.NoError(t, err)
	t.Cleanup(store.Close)
	versions, err := store.Versions(model)
	require.NoError(t, err)

	writer, err := store.Pool().Pool.Begin(t.Context())
	require.NoError(t, err)
	t.Cleanup(func() { _ = writer.Rollback(context.Background()) })
	pgtest.Exec(t, writer, `INSERT INTO cqrsflow_numbers_v1.numbers VALUES (1)`)
	return &indexFixture{t: t, store: store, versions: versions, writer: writer}
}

func (f *indexFixture) startIndexing() <-chan error {
	done := make(chan error, 1)
	go func() { done <- f.versions.Index(f.t.Context(), 1) }()
	return done
}

// awaitSession returns the process ID of another session, once one meets the condition.
func (f *indexFixture) awaitSession(condition string) (pid int) {
	query := `SELECT pid FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid() AND `
	poll.Until(f.t, condition, func() bool {
		return f.store.Pool().QueryRow(f.t.Context(), query+condition).Scan(&pid) == nil
	})
	return pid
}

const isBlockedBuild = `query LIKE 'CREATE INDEX%' AND wait_event_type = 'Lock'`

// validDefinition returns the definition of the index, which must be valid.
func (f *indexFixture) validDefinition() (definition string) {
	err := f.store.Pool().QueryRow(f.t.Context(), `SELECT pg_get_indexdef(indexrelid) FROM pg_index
		WHERE indexrelid = 'cqrsflow_numbers_v1.doubled'::regclass AND indisvalid`).Scan(&definition)
	require.NoError(f.t, err, "the index must be valid")
	return definition
}

func TestANewIndexStopsNoWriter(t *testing.T) {
	f := newIndexFixture(t)
	done := f.startIndexing()
	f.awaitSession(isBlockedBuild)

	pgtest.Exec(t, f.store.Pool(), `DO $$ BEGIN LOCK cqrsflow_numbers_v1.numbers IN ROW EXCLUSIVE MODE NOWAIT; END $$`)
	require.NoError(t, f.writer.Commit(t.Context()))
	require.NoError(t, <-done)
	require.Contains(t, f.validDefinition(), "(cqrsflow_numbers_v1.twice(n)) WHERE (n > 0)")
}

func TestAnIndexOutlastsTheTimeoutsOfTheDatabase(t *testing.T) {
	for name, parameters := range map[string]string{"direct": "", "pooled": "&default_query_exec_mode=cache_describe"} {
		t.Run(name, func(t *testing.T) {
			f := newIndexFixtureAt(t, parameters)
			pgtest.Exec(t, f.store.Pool(), `DO $$ BEGIN
				EXECUTE format('ALTER DATABASE %I SET statement_timeout = 2000', current_database()); END $$`)
			done := f.startIndexing()
			f.awaitSession(isBlockedBuild + ` AND query_start < now() - interval '2.5s'`)

			require.NoError(t, f.writer.Commit(t.Context()))
			require.NoError(t, <-done)
			require.Contains(t, f.validDefinition(), "twice(n)")
		})
	}
}

func TestAnInvalidIndexIsReplaced(t *testing.T) {
	f := newIndexFixture(t)
	done := f.startIndexing()
	pgtest.Exec(t, f.store.Pool(), `SELECT pg_terminate_backend($1)`, f.awaitSession(isBlockedBuild))
	require.Error(t, <-done)

	require.NoError(t, f.writer.Commit(t.Context()))
	require.NoError(t, <-f.startIndexing())
	require.Contains(t, f.validDefinition(), "twice(n)")
}

// After kill -9, the server continues the statement of a process that no longer has the lock for indexes.
func TestTheIndexOfAKilledProcessIsKept(t *testing.T) {
	f := newIndexFixture(t)
	abandoned := make(chan error, 1)
	go func() {
		_, err := f.store.Pool().Exec(t.Context(), `CREATE INDEX CONCURRENTLY doubled ON cqrsflow_numbers_v1.numbers (n)`)
		abandoned <- err
	}()
	f.awaitSession(isBlockedBuild)

	done := f.startIndexing()
	f.awaitSession(`query ~ 'pg_stat_progress_create_inde[x]|^DROP INDEX'`)
	require.NoError(t, f.writer.Commit(t.Context()))
	require.NoError(t, <-abandoned)
	require.NoError(t, <-done)
	require.Contains(t, f.validDefinition(), "btree (n)", "the index must not be built again")
}
