package postgres_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
)

func exec(t *testing.T, store *postgres.Store, sql string) {
	t.Helper()
	if _, err := store.Pool().Exec(t.Context(), sql); err != nil {
		t.Fatal(err)
	}
}

// Tables of other applications stay unchanged, whatever their names. If such a table uses a name that cqrsflow needs,
// the migration fails.
func TestForeignTablesStayUnchanged(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t)
	store, _ := connect(t, url, words{})
	createForeign := func(table string) {
		schema, _, _ := strings.Cut(table, ".")
		exec(t, store, "CREATE SCHEMA IF NOT EXISTS "+schema+"; CREATE TABLE "+table+
			" AS SELECT generate_series(1, 1000) AS invoice")
	}
	assertIntact := func(table string) {
		if n := count(t, store, "SELECT count(invoice) FROM "+table); n != 1000 {
			t.Errorf("got %s has %d rows, want 1000", table, n)
		}
	}
	beside := []string{"words_v1.words", "public.words", "cqrsflow.checkpoints"}
	for _, table := range beside {
		createForeign(table)
	}

	for prefix, table := range map[string]string{"a": "a_words_v1.words", "b": "b_meta.x", "c": "c_views.words"} {
		createForeign(table)
		schema, _, _ := strings.Cut(table, ".")
		if err := postgres.Migrate(t.Context(), postgres.Config{URL: url, Prefix: prefix},
			words{}); !errors.Is(err, event.ErrConfig) || !strings.Contains(err.Error(), schema) {
			t.Errorf("beside %s: %v, want ErrConfig with the name of the schema", table, err)
		}

		assertIntact(table)
	}

	if err := postgres.Migrate(t.Context(), postgres.Config{URL: url}); err != nil {
		t.Fatal(err)
	}

	exec(t, store, "CREATE VIEW cqrsflow_views.words AS SELECT * FROM public.words")
	if err := postgres.Migrate(t.Context(), postgres.Config{URL: url}, words{}); !errors.Is(err, event.ErrConfig) ||
		!strings.Contains(err.Error(), "cqrsflow_views.words") {
		t.Errorf("beside a view: %v, want ErrConfig with the name of the view", err)
	}

	assertIntact("cqrsflow_views.words")
	exec(t, store, "DROP VIEW cqrsflow_views.words")
	if err := postgres.Migrate(t.Context(), postgres.Config{URL: url}, words{}); err != nil {
		t.Fatal(err)
	}

	for _, table := range beside {
		assertIntact(table)
	}

	if n := count(t, store, `SELECT count(*) FROM pg_class WHERE relnamespace = 'public'::regnamespace`); n != 1 {
		t.Errorf("public has %d relations, want 1", n)
	}
}

func TestSystemsShareADatabase(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t)
	var store *postgres.Store
	for i, prefix := range []string{"Shop.eu", "7-up"} {
		cfg := postgres.Config{URL: url, Prefix: prefix}
		err := postgres.Migrate(t.Context(), cfg, words{})
		if err == nil {
			store, err = postgres.Open(t.Context(), cfg)
		}
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(store.Close)
		sink, _ := store.Sink(words{}, 1)
		apply(t, session(t, sink),
			batch(0, 5, []event.Recorded{wordEvent("a", 1, "one"), wordEvent("b", 1, "two")}[:i+1]...))
	}

	if one, other := count(t, store, `SELECT count(*) FROM shop_eu_views.words`), count(t, store,
		`SELECT count(*) FROM "7_up_views".words`); one != 1 || other != 2 {
		t.Errorf("the systems have %d and %d rows, want 1 and 2", one, other)
	}

	// The first prefix results in the schemas of another system. The second results in names that are truncated.
	for _, prefix := range []string{"shop-eu", strings.Repeat("x", 56)} {
		if err := postgres.Migrate(t.Context(), postgres.Config{URL: url, Prefix: prefix}, words{}); !errors.Is(err,
			event.ErrConfig) {
			t.Errorf("%s: %v, want ErrConfig", prefix, err)
		}
	}
}

// The row counts reveal a rebuild that has lost rows. A rollback restores the old version, which then catches up with
// the newer events.
func TestRollback(t *testing.T) {
	t.Parallel()
	store, sink := open(t, words{})
	v := versions(t, store, words{})
	if _, err := v.Rollback(t.Context()); !errors.Is(err, event.ErrNotFound) {
		t.Errorf("before any rebuild: %v, want ErrNotFound", err)
	}

	apply(t, session(t, sink), batch(0, 5, wordEvent("a", 1, "one"), wordEvent("b", 1, "two")))
	n, s := begin(t, v)
	apply(t, s, batch(0, 5, wordEvent("a", 1, "one")))
	switchTo(t, v, n, 5)
	if got, err := store.Counts(t.Context(), "words"); err != nil || fmt.Sprint(got) != "[{words 1 2 1}]" {
		t.Errorf("got the counts %+v, %v, want [{words 1 2 1}]", got, err)
	}

	apply(t, s, batch(5, 9, wordEvent("c", 1, "three")))
	if _, err := versions(t, store, words{schemaVersion: 2}).Rollback(t.Context()); !errors.Is(err, event.ErrInvalid) {
		t.Errorf("rollback with another schema version: %v, want ErrInvalid", err)
	}

	back := func() {
		if n, err := v.Rollback(t.Context()); n != 1 || err != nil {
			t.Fatalf("Rollback returned %d, %v, want version 1", n, err)
		}
	}
	back()
	if _, err := v.Cancel(t.Context()); err != nil || versionStates(t, v) != "1 retired, 2 active" {
		t.Errorf("cancelled: %s, %v, want 1 retired, 2 active", versionStates(t, v), err)
	}

	back()
	apply(t, session(t, sink), batch(5, 9, wordEvent("c", 1, "three")))
	if !switchTo(t, v, 1, 9) || count(t, store, `SELECT count(*) FROM cqrsflow_views.words`) != 3 {
		t.Errorf("after the rollback: %s, want version 1 active with 3 rows", versionStates(t, v))
	}

	// External objects on or in the retired version are not dropped with it.
	const notes = "TABLE notes (stream text, version bigint, " +
		"FOREIGN KEY (stream, version) REFERENCES cqrsflow_words_v2.words)"
	for made, name := range map[string]string{
		"VIEW report AS SELECT * FROM cqrsflow_words_v2.words": "view public.report",
		notes: "on public.notes",
		"TABLE cqrsflow_words_v2.invoices (number int)": "no migration has created: invoices",
	} {
		exec(t, store, "CREATE "+made)
		if err := v.Drop(t.Context(), 2); !errors.Is(err, event.ErrConfig) || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: %v, want ErrConfig with that name", name, err)
		}

		exec(t, store, "DROP "+strings.Join(strings.Fields(made)[:2], " "))
	}

	if err := v.Drop(t.Context(), 2); err != nil {
		t.Error(err)
	}
}

func TestRemovedReadModel(t *testing.T) {
	t.Parallel()
	store, sink := open(t, words{})
	apply(t, session(t, sink), batch(0, 5, wordEvent("a", 1, "one")))
	exec(t, store, "CREATE VIEW report AS SELECT word FROM cqrsflow_views.words")
	if err := store.Withdraw(t.Context(), "words"); err != nil {
		t.Fatal(err)
	}

	if _, err := store.Pool().Exec(t.Context(), "SELECT FROM report"); err == nil ||
		!strings.Contains(err.Error(), "removed from the program") {
		t.Errorf("reading a withdrawn read model returned %v, want an error about its removal", err)
	}

	if others, err := store.OtherVersions(t.Context(), nil); err != nil ||
		fmt.Sprint(others) != "[{words 1 active true false false}]" {
		t.Errorf("got the other versions %+v, %v, want [{words 1 active true false false}]", others, err)
	}

	// The rows are stale, and may have been erased meanwhile, so readers see them only after the next events.
	returned := versions(t, store, words{})
	ends, err := upTo(6)(t.Context())
	require.NoError(t, err)
	require.NoError(t, returned.Restore(t.Context()))
	require.NoError(t, returned.MarkFilled(t.Context(), 1, ends))
	_, err = store.Pool().Exec(t.Context(), "SELECT FROM report")
	require.ErrorContains(t, err, "removed from the program")

	apply(t, session(t, sink), batch(5, 6, wordEvent("a", 2, "two")))
	require.NoError(t, returned.MarkFilled(t.Context(), 1, ends))
	require.EqualValues(t, 2, count(t, store, "SELECT count(*) FROM report"))

	if err := store.Remove(t.Context(), "words"); !errors.Is(err, event.ErrConfig) ||
		!strings.Contains(err.Error(), "public.report") {
		t.Errorf("removing a read model that a view depends on returned %v, want ErrConfig", err)
	}

	exec(t, store, "DROP VIEW report")
	if err := store.Remove(t.Context(), "words"); err != nil {
		t.Fatal(err)
	}

	if n := count(t, store,
		`SELECT (SELECT count(*) FROM pg_class WHERE relname = 'words') + (SELECT count(*) FROM {meta}.consumers) + (SELECT count(*) FROM {meta}.checkpoints)`); n != 0 {
		t.Errorf("%d tables and rows are left, want none", n)
	}
}
