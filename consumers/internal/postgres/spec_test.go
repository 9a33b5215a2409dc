package postgres_test

import (
	"fmt"
	"testing"
	"testing/fstest"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/consumers/internal/custom"
	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
)

// waiting is a read model that is specified by statements.
var waiting = projection.Spec{
	Name: "waiting", SchemaVersion: 1,
	Migrations: fstest.MapFS{
		"00001_waiting.sql": {
			Data: []byte("-- +goose Up\nCREATE TABLE waiting (id text PRIMARY KEY, customer text CHECK (customer <> " +
				"'bad'), events int DEFAULT 1, units int);"),
		},
	},
	On: []projection.Handler{
		projection.On(func(q *pgx.Batch, e *event.Recorded, placed *orderv1.OrderPlaced) {
			if placed.GetCustomer() == "panic" {
				panic("an event that nobody thought of")
			}

			q.Queue(`INSERT INTO waiting (id, customer, units) VALUES ($1, $2, $3)`,
				string(e.Stream), placed.GetCustomer(), placed.GetPlacedAt().GetSeconds())
		}),
		projection.On(func(q *pgx.Batch, e *event.Recorded, _ *orderv1.OrderPaid) {
			q.Queue(`UPDATE waiting SET events = events + 1 WHERE id = $1`, string(e.Stream))
		}),
	},
}

func TestSpec(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t)
	if err := postgres.Migrate(t.Context(), postgres.Config{URL: url}, custom.FromSpec(waiting)); err != nil {
		t.Fatal(err)
	}

	store, err := postgres.Open(t.Context(), postgres.Config{URL: url})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(store.Close)
	sink, err := store.Sink(custom.FromSpec(waiting), 1)
	if err != nil {
		t.Fatal(err)
	}

	s := session(t, sink)
	of := func(stream string, version event.Version, body proto.Message) event.Recorded {
		e := wordEvent(stream, version, "")
		e.Body = body
		return e
	}
	if err := s.Apply(t.Context(),
		batch(0, 5, of("a", 1, &orderv1.OrderPlaced{Customer: "ada\x00"}), of("a", 2, &orderv1.OrderShipped{}),
			of("a", 3, &orderv1.OrderPaid{}))); err != nil {
		t.Fatal(err)
	}

	if n := count(t, store, "SELECT events FROM cqrsflow_views.waiting WHERE id = 'a' AND customer = $1",
		"ada\uFFFD"); n != 2 {
		t.Errorf("got %d events, want 2", n)
	}

	for customer, why := range map[string]string{
		"bad":   "waiting_customer_check",
		"panic": "nobody thought of",
		"large": "greater than maximum value for int4",
	} {
		placed := &orderv1.OrderPlaced{Customer: customer}
		if customer == "large" {
			placed.PlacedAt = &timestamppb.Timestamp{Seconds: 3e9}
		}

		bad := of("c", 1, placed)
		err := s.Apply(t.Context(),
			batch(5, 9, of("b", 1, &orderv1.OrderPlaced{Customer: "bea"}), bad, of("a", 4, &orderv1.OrderPaid{})))
		var p *readmodel.RejectionError
		require.ErrorAs(t, err, &p, customer)
		assert.Equal(t, bad.Offset, p.Offset, customer)
		assert.ErrorContains(t, p, why, customer)
	}

	if n := count(t, store, "SELECT sum(events) FROM cqrsflow_views.waiting"); n != 2 {
		t.Errorf("a batch that failed left %d events", n-2)
	}
}

// A migration file runs only once. If the file changes later, the error explains the fix. Changes of comments and
// spaces are allowed.
func TestChangedMigrationIsRejected(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t)
	with := func(schemaVersion int, files ...string) error {
		m := waiting
		of := fstest.MapFS{}
		for i, text := range files {
			of[fmt.Sprintf("%05d_waiting.sql", i+1)] = &fstest.MapFile{Data: []byte("-- +goose Up\n" + text)}
		}

		m.SchemaVersion, m.Migrations = schemaVersion, of
		return postgres.Migrate(t.Context(), postgres.Config{URL: url}, custom.FromSpec(m))
	}
	const table, index = "CREATE TABLE waiting (id text);", "CREATE INDEX ON waiting (id);"
	for _, tc := range []struct {
		schemaVersion int
		files         []string
		fails         bool
	}{
		{1, []string{table}, false},
		{1, []string{"-- Another comment.\n\n  CREATE TABLE   waiting (id text);"}, false},
		{1, []string{"CREATE TABLE waiting (id uuid);"}, true},
		{1, []string{table, index}, false},
		{1, []string{table}, false}, // an older release during a rolling update
		{1, []string{table, "CREATE UNIQUE INDEX ON waiting (id);"}, true},
		{2, []string{"CREATE TABLE waiting (id uuid);"}, false},
	} {
		err := with(tc.schemaVersion, tc.files...)
		if !tc.fails {
			assert.NoError(t, err, "schema version %d with %q", tc.schemaVersion, tc.files)
			continue
		}

		assert.ErrorIs(t, err, event.ErrConfig, "schema version %d with %q", tc.schemaVersion, tc.files)
		assert.ErrorContains(t, err, "raise its SchemaVersion", "schema version %d with %q", tc.schemaVersion, tc.files)
	}
}

// CompareModels finds what Migrate rejects, also for a version that is still being built.
func TestCompareModels(t *testing.T) {
	t.Parallel()
	cfg := postgres.Config{URL: pgtest.URL(t)}
	store, err := postgres.Open(t.Context(), cfg)
	require.NoError(t, err)
	defer store.Close()

	modelOf := func(schemaVersion int, files map[string]string) readmodel.ReadModel {
		migrations := fstest.MapFS{}
		for name, text := range files {
			migrations[name] = &fstest.MapFile{Data: []byte("-- +goose Up\n" + text)}
		}

		spec := waiting
		spec.SchemaVersion = schemaVersion
		spec.Migrations = migrations
		return custom.FromSpec(spec)
	}
	compare := func(model readmodel.ReadModel) readmodel.Changes {
		changes, err := store.CompareModels(t.Context(), model)
		require.NoError(t, err)
		return changes
	}
	requireConflict := func(model readmodel.ReadModel, want string) {
		conflicts := compare(model).Conflicts
		require.Len(t, conflicts, 1)
		require.Contains(t, conflicts[0], want)
		require.ErrorContains(t, postgres.Migrate(t.Context(), cfg, model), conflicts[0])
	}

	const table, otherTable = "CREATE TABLE waiting (id text);", "CREATE TABLE waiting (id uuid);"
	active := modelOf(2, map[string]string{"5_table.sql": table})
	require.Zero(t, compare(active), "in an empty database")
	require.NoError(t, postgres.Migrate(t.Context(), cfg, active))
	require.Zero(t, compare(active))

	requireConflict(modelOf(2, map[string]string{"5_table.sql": table, "4_early.sql": "SELECT 1;"}), "4_early.sql")
	requireConflict(modelOf(2, map[string]string{"5_table.sql": otherTable, "6_more.sql": "CREATE TABLE more ();"}),
		"5_table.sql")
	assert.Zero(t, count(t, store, "SELECT count(*) FROM pg_tables WHERE tablename = 'more'"),
		"a rejected release must run no migration")

	older := compare(modelOf(1, map[string]string{"5_table.sql": otherTable}))
	assert.Empty(t, older.Conflicts)
	assert.Len(t, older.Reversals, 1)

	building := modelOf(3, map[string]string{"5_table.sql": table})
	require.NoError(t, postgres.Migrate(t.Context(), cfg, building))
	versions, err := store.Versions(building)
	require.NoError(t, err)
	_, err = versions.Prepare(t.Context(), 2)
	require.NoError(t, err)
	requireConflict(modelOf(3, map[string]string{"5_table.sql": otherTable}), "5_table.sql")
}

// Escaped backslashes remain unchanged; U+0000 is replaced.
func TestJSON(t *testing.T) {
	for text, want := range map[string]string{
		`{"a":"b"}`:          `{"a":"b"}`,
		`"\u0000"`:           `"\ufffd"`,
		`"\\u0000"`:          `"\\u0000"`,
		`"\\\u0000\n\u0000"`: `"\\\ufffd\n\ufffd"`,
		`"\u0001\\"`:         `"\u0001\\"`,
	} {
		if got := string(projection.CleanJSON([]byte(text))); got != want {
			t.Errorf("%s becomes %s, want %s", text, got, want)
		}
	}
}

// BenchmarkSpec queues a statement per event. Compare it with BenchmarkOrdersSink of package shop in the same run.
func BenchmarkSpec(b *testing.B) {
	url := pgtest.URL(b)
	if err := postgres.Migrate(b.Context(), postgres.Config{URL: url}, custom.FromSpec(waiting)); err != nil {
		b.Fatal(err)
	}

	store, err := postgres.Open(b.Context(), postgres.Config{URL: url})
	if err != nil {
		b.Fatal(err)
	}
	defer store.Close()
	sink, err := store.Sink(custom.FromSpec(waiting), 1)
	if err != nil {
		b.Fatal(err)
	}

	s, err := sink.Open(b.Context(), partition)
	if err != nil {
		b.Fatal(err)
	}

	const n = 2500
	at := int64(0)
	for b.Loop() {
		events := make([]event.Recorded, n)
		for i := range events {
			events[i] = wordEvent(fmt.Sprintf("s-%d", at+int64(i)), 1, "")
			events[i].Body = &orderv1.OrderPlaced{Customer: "ada"}
		}

		if err := s.Apply(b.Context(), batch(at, at+n, events...)); err != nil {
			b.Fatal(err)
		}

		at += n
	}

	b.ReportMetric(float64(at)/b.Elapsed().Seconds(), "rows/s")
}
