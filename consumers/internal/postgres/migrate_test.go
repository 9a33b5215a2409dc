package postgres_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/internal/custom"
	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
)

func TestMigrateFromSeveralProcessesAtOnceAndAgain(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t)
	var wg sync.WaitGroup
	for range 6 {
		wg.Go(func() {
			if err := postgres.Migrate(t.Context(), postgres.Config{URL: url}, words{}); err != nil {
				t.Error(err)
			}
		})
	}

	wg.Wait()
	if err := postgres.Migrate(t.Context(), postgres.Config{URL: url}, words{}); err != nil {
		t.Fatal(err)
	}

	store, _ := connect(t, url, words{})
	if n := count(t, store, "SELECT count(*) FROM cqrsflow_words_v1.migrations WHERE version_id > 0"); n != 1 {
		t.Errorf("the migration ran %d times, want 1", n)
	}

	if n := count(t, store, "SELECT active_version FROM cqrsflow_meta.consumers WHERE consumer = 'words'"); n != 1 {
		t.Errorf("active version %d, want 1", n)
	}
}

func TestResetEmptiesAProjection(t *testing.T) {
	t.Parallel()
	store, sink := open(t, words{})
	if err := session(t, sink).Apply(t.Context(), batch(0, 5, wordEvent("a", 1, "one"))); err != nil {
		t.Fatal(err)
	}

	if err := store.Reset(t.Context(), words{}, 1); err != nil {
		t.Fatal(err)
	}

	if n := count(t, store, "SELECT count(*) FROM cqrsflow_views.words") +
		count(t, store, "SELECT count(*) FROM cqrsflow_meta.checkpoints"); n != 0 {
		t.Errorf("got %d rows are left, want none", n)
	}

	if n := count(t, store, "SELECT count(*) FROM cqrsflow_words_v1.migrations WHERE version_id > 0"); n != 1 {
		t.Error("the record of migrations was emptied, too")
	}

	if err := session(t, sink).Apply(t.Context(), batch(0, 5, wordEvent("a", 1, "one"))); err != nil {
		t.Fatal(err)
	}
}

func TestUnreachableServerIsNamedInTheError(t *testing.T) {
	const url = "postgres://user:secret@127.0.0.1:1/shop"
	for _, err := range []error{
		postgres.Migrate(t.Context(), postgres.Config{URL: url}),
		func() error { _, err := postgres.Open(t.Context(), postgres.Config{URL: url}); return err }(),
	} {
		if !errors.Is(err, event.ErrUnavailable) {
			t.Errorf("%v is not unavailable", err)
		}

		if !strings.Contains(err.Error(), "127.0.0.1:1") || !strings.Contains(err.Error(), "CQRSFLOW_POSTGRES_URL") ||
			strings.Contains(err.Error(), "secret") {
			t.Errorf("the message is %q, want the address and the setting, but no password", err)
		}
	}

	if _, err := postgres.Open(t.Context(), postgres.Config{
		URL: "postgres://user:secret@host:port/",
	}); !errors.Is(err, event.ErrConfig) || strings.Contains(err.Error(), "secret") {
		t.Errorf("a bad URL: %v, want ErrConfig without the password", err)
	}
}

// A migration without a transaction finds its schema, and does not wait for the transaction that holds the lock. The
// migration is rejected if the connection uses a pooler.
func TestMigrationWithoutTransaction(t *testing.T) {
	t.Parallel()
	url, m := pgtest.URL(t), waiting
	m.Migrations = fstest.MapFS{
		"00001_create.sql": {Data: []byte("-- +goose Up\nCREATE TABLE waiting (id text);")},
		"00002_index.sql": {
			Data: []byte("-- +goose NO TRANSACTION\n-- +goose Up\nCREATE INDEX CONCURRENTLY ON waiting (id);"),
		},
	}
	pooled, err := pgxpool.ParseConfig(url)
	if err != nil {
		t.Fatal(err)
	}

	pooled.ConnConfig.DefaultQueryExecMode = pgx.QueryExecModeExec // the mode that is used behind a pooler
	if err := postgres.Migrate(t.Context(), postgres.Config{PoolConfig: pooled},
		custom.FromSpec(m)); !errors.Is(err, event.ErrConfig) ||
		!strings.Contains(err.Error(), "through a pooler") {
		t.Errorf("through a pooler: %v, want ErrConfig", err)
	}

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := errors.Join(postgres.Migrate(ctx, postgres.Config{URL: url}, custom.FromSpec(m)),
		postgres.Migrate(ctx, postgres.Config{PoolConfig: pooled}, custom.FromSpec(m))); err != nil {
		t.Error(err)
	}
}

// A failover can lose the migration that a release has applied at its start. The release then only prepares the active
// version again, when it restarts its consumers.
func TestPrepareRepeatsALostMigrationForReaders(t *testing.T) {
	t.Parallel()
	create := &fstest.MapFile{Data: []byte("-- +goose Up\nCREATE TABLE waiting (id text);")}
	addColumn := &fstest.MapFile{Data: []byte("-- +goose Up\nALTER TABLE waiting ADD COLUMN note text;")}
	earlier, later := waiting, waiting
	earlier.Migrations = fstest.MapFS{"00001_create.sql": create}
	later.Migrations = fstest.MapFS{"00001_create.sql": create, "00002_note.sql": addColumn}
	cfg := postgres.Config{URL: pgtest.URL(t)}
	require.NoError(t, postgres.Migrate(t.Context(), cfg, custom.FromSpec(earlier)))

	store, err := postgres.Open(t.Context(), cfg)
	require.NoError(t, err)
	defer store.Close()

	versions, err := store.Versions(custom.FromSpec(later))
	require.NoError(t, err)
	_, err = versions.Prepare(t.Context(), 1)
	require.NoError(t, err)

	require.Zero(t, count(t, store, "SELECT count(note) FROM cqrsflow_views.waiting"))
}
