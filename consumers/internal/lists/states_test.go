//go:build integration || full

package lists_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/consumers/enginetest"
	"github.com/cqrsflow/cqrsflow/consumers/internal/lists"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	samplev1 "github.com/cqrsflow/cqrsflow/internal/testkit/schemas/cqrsflow/sample/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/searchtest"
)

func TestMain(m *testing.M) { pgtest.Main(m) }

// sampleType returns an aggregate type whose state is its latest event, a message with fields of nearly every kind.
func sampleType(t testing.TB) *aggregates.Type {
	t.Helper()
	return enginetest.Latest(t, "lab-test", &samplev1.Sample{}, (*samplev1.Sample).GetOwner)
}

func open(t testing.TB, fields ...string) *searchtest.Side {
	t.Helper()
	return searchtest.New(t, pgtest.URL(t), sampleType(t), listing.Options{List: fields, Search: []string{}})
}

var began = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func at(second int64) time.Time { return began.Add(time.Duration(second) * time.Second) }

func sampleEvent(stream string, version event.Version, second int64, body *samplev1.Sample) event.Recorded {
	return event.Recorded{
		Envelope: event.Envelope{
			Aggregate:    "lab-test",
			Stream:       event.StreamID(stream),
			Version:      version,
			Offset:       second,
			RecordedTime: at(second),
			Time:         at(0),
		},
		Body: body,
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func apply(s *searchtest.Side, events ...event.Recorded) error {
	return s.Rows.Apply(context.Background(), searchtest.Batch(s.Rows, events...))
}

// A row has its stream's state, however the events are batched. Events that have been applied before change nothing.
func TestStates(t *testing.T) {
	t.Parallel()
	b := open(t)
	b.Apply(sampleEvent("a", 1, 1, &samplev1.Sample{Owner: "ada"}),
		sampleEvent("a", 2, 2, &samplev1.Sample{Owner: "bea\x00", Note: `\u0000`}))
	b.Apply(sampleEvent("a", 2, 2, &samplev1.Sample{Owner: "no"}),
		sampleEvent("a", 3, 3, &samplev1.Sample{Owner: "cleo\x00", Note: `\u0000`}))
	got, err := b.States.Get(t.Context(), "a", policy.All())
	require.NoError(t, err)
	assert.EqualValues(t, 3, got.Version)
	assert.WithinDuration(t, at(1), got.Created, 0)
	assert.WithinDuration(t, at(3), got.Updated, 0)
	assert.False(t, got.DeadLettered)
	assert.Equal(t, `{"note":"\\u0000","owner":"cleo`+"\uFFFD"+`"}`, strings.ReplaceAll(string(got.JSON), " ", ""))

	var p *readmodel.RejectionError
	if err := apply(b, sampleEvent("a", 4, 4, &samplev1.Sample{
		MeasuredAt: &timestamppb.Timestamp{Seconds: math.MaxInt64},
	})); !asRejection(err, &p) || p.Offset != 4 {
		t.Errorf("a state that cannot be written: %v, want a rejection at offset 4", err)
	}
}

// A batch with more streams than a group has is applied correctly.
func TestManyStreamsInABatch(t *testing.T) {
	t.Parallel()
	const streams = 5200
	b := open(t)
	var events []event.Recorded
	for version := range event.Version(2) {
		for i := range int64(streams) {
			events = append(events,
				sampleEvent(fmt.Sprint("s-", i), version+1, i, &samplev1.Sample{Owner: fmt.Sprint(version + 1)}))
		}
	}

	b.Apply(events...)
	var n int
	must(t, b.Store.Pool().QueryRow(t.Context(),
		`SELECT count(*) FROM {views}."`+b.List.Name()+`" WHERE version = 2 AND state->>'owner' = '2'`).Scan(&n))
	if n != streams {
		t.Errorf("%d streams have the expected state, want %d", n, streams)
	}
}

func asRejection(err error, into **readmodel.RejectionError) bool {
	return errors.As(err, into)
}

// Each field of a list has an index that the planner can use.
func TestIndexesAreUsed(t *testing.T) {
	t.Parallel()
	b := open(t, "number", "owner", "value", "flag", "measuredAt", "parts.tags")
	versions, err := b.Store.Versions(lists.Model{List: b.List})
	must(t, err)
	must(t, versions.Index(t.Context(), 1)) // they exist already
	for _, f := range b.List.Fields {
		by, _ := f.SQL()
		by = "ORDER BY " + by + ", id LIMIT 1"
		if f.Repeated {
			by = "WHERE " + f.Elements() + ` @> ANY (ARRAY['["a"]', '["b"]']::jsonb[])`
		}

		conn, err := b.Store.Pool().Acquire(t.Context())
		must(t, err)
		_, err = conn.Exec(t.Context(), "SET enable_seqscan = off; SET enable_sort = off")
		must(t, err)
		var plan string
		must(t, conn.QueryRow(t.Context(), "EXPLAIN (FORMAT JSON) SELECT state FROM cqrsflow_views.lab_tests "+by).
			Scan(&plan))
		if !strings.Contains(plan, `"Index Name": "states_`) || strings.Contains(plan, "states_pkey") {
			t.Errorf("%s has no index: %s", f.Name, plan)
		}

		must(t, conn.QueryRow(t.Context(),
			"EXPLAIN (FORMAT JSON) SELECT state FROM cqrsflow_views.lab_tests WHERE words @@ 'fire'").Scan(&plan))
		if !strings.Contains(plan, `"Index Name": "states_words_idx"`) {
			t.Errorf("words have no index: %s", plan)
		}

		_ = conn.Conn().Close(context.Background())
		conn.Release()
	}
}

// A connection caches plans that it makes while a table is nearly empty. If such a plan scans the whole table for a
// batch's keys, a batch takes minutes once the table has grown.
func TestPlanForAnEmptyTableIsNotCached(t *testing.T) {
	b := searchtest.New(t, pgtest.URL(t)+"&pool_max_conns=1", sampleType(t), listing.Options{})
	scans := func() (n int) {
		t.Helper()
		// The only connection publishes its counts at the end of the next transaction.
		for _, sql := range []string{"SELECT pg_stat_force_next_flush()", "SELECT 1"} {
			_, err := b.Store.Pool().Exec(t.Context(), sql)
			must(t, err)
		}

		must(t, b.Store.Pool().QueryRow(t.Context(),
			`SELECT sum(seq_scan) FROM pg_stat_user_tables WHERE relname = 'states'`).Scan(&n))
		return n
	}
	before := scans()
	for i := range int64(20) { // beyond the five executions after which a plan is kept
		b.Apply(b.Event("x", event.Version(i+1), &samplev1.Sample{Owner: "ada"}))
		if i == 2 { // updates the statistics of the small table, as autovacuum would
			_, err := b.Store.Pool().Exec(t.Context(), "ANALYZE")
			must(t, err)
		}
	}

	if n := scans() - before; n != 0 {
		t.Errorf("the table had %d sequential scans, want none", n)
	}
}

// Raising either version raises the schema version, so that the rows are rebuilt.
func TestVersionsRaiseTheSchemaVersion(t *testing.T) {
	schemaVersion := func(ofType uint32, ofList int) int {
		typ := sampleType(t)
		typ.Version = ofType
		list, err := listing.New(typ, listing.Options{Version: &ofList})
		must(t, err)
		return lists.Model{List: list}.SchemaVersion()
	}

	assert.Equal(t, 16_001, schemaVersion(3, 1), "another number would rebuild all deployed lists")
	assert.Greater(t, schemaVersion(3, 2), schemaVersion(3, 1))
	assert.Greater(t, schemaVersion(4, 1), schemaVersion(3, 999), "the aggregate's version takes precedence")
}

// BenchmarkStates creates new rows, as a rebuild does.
func BenchmarkStates(b *testing.B) {
	m := open(b, "number", "owner")
	const n = 2500
	rows := 0
	for b.Loop() {
		events := make([]event.Recorded, n)
		for i := range events {
			id := fmt.Sprintf("s-%d", rows+i)
			events[i] = sampleEvent(id, 1, int64(i), &samplev1.Sample{
				Number: int32(i % 7),
				Owner:  id,
				Note:   "revenue",
				Value:  11.77,
			})
		}

		m.Apply(events...)
		rows += n
	}

	b.ReportMetric(float64(rows)/b.Elapsed().Seconds(), "rows/s")
}
