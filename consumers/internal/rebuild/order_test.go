//go:build integration || full

package rebuild_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/internal/custom"
	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/event"
	customerv1 "github.com/cqrsflow/cqrsflow/examples/shop/customer/v1"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// customProjection returns a custom projection with one view, and creates its tables.
func (f *fixture) customProjection(name, tables string, on ...projection.Handler) readmodel.Projection {
	f.t.Helper()
	m := custom.FromSpec(projection.Spec{
		Name:          name,
		SchemaVersion: 1,
		On:            on,
		Migrations:    fstest.MapFS{"00001_tables.sql": {Data: []byte("-- +goose Up\n" + tables)}},
	})
	if err := postgres.Migrate(f.t.Context(), postgres.Config{URL: f.url}, m); err != nil {
		f.t.Fatal(err)
	}

	return readmodel.Projection{Model: m}
}

func (f *fixture) queryInt(sql string) (n int) {
	f.t.Helper()
	if err := f.store.Pool().QueryRow(f.t.Context(), sql).Scan(&n); err != nil {
		f.t.Fatal(err)
	}

	return n
}

// A member's row is derived from the row of its team, which has another aggregate type and can be in any partition.
func TestMembersFindTheirTeams(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	p := f.customProjection("members",
		"CREATE TABLE team (name text PRIMARY KEY); CREATE TABLE members (id text, team text); CREATE TABLE tries "+
			"(id text);",
		projection.On(func(q *pgx.Batch, e *event.Recorded, _ *orderv1.OrderPlaced) {
			q.Queue(`INSERT INTO team VALUES ($1)`, string(e.Stream))
		}),
		projection.On(func(q *pgx.Batch, e *event.Recorded, joined *customerv1.PurchaseRecorded) {
			q.Queue(`INSERT INTO members SELECT $1, name FROM team WHERE name = $2`,
				string(e.Stream), joined.GetOrder())
			q.Queue(`INSERT INTO tries VALUES ($1)`, string(e.Stream))
		}))
	all := 0
	add := func() {
		var teams, members []logtest.Command
		for range 200 {
			team := fmt.Sprint("t-", all)
			teams = append(teams, logtest.One(team, &orderv1.OrderPlaced{}))
			for range 2 {
				all++
				// The last teams get their members first.
				members = append([]logtest.Command{
					logtest.One(fmt.Sprint("m-", all), &customerv1.PurchaseRecorded{Order: team}),
				}, members...)
			}
		}

		f.log.Append(t, "order", teams...)
		f.log.Append(t, "customer", members...)
	}
	expect := func(when string, version int) {
		t.Helper()
		poll.Until(t, "all members are applied", func() bool {
			return f.queryInt(fmt.Sprintf(`SELECT count(*) FROM cqrsflow_members_v%d.tries`, version)) == all
		})
		if n := f.queryInt(`SELECT count(*) FROM cqrsflow_views.members`); n != all {
			t.Fatalf("%s: %d rows, want %d", when, n, all)
		}
	}
	first := f.startProcessWith(p)
	second := f.startProcessWith(p)
	first.awaitReady(t)
	add()
	expect("live", 1)
	versions, err := f.store.Versions(p.Model)
	if err != nil {
		t.Fatal(err)
	}

	for version := 2; version <= 3; version++ {
		if _, _, err := versions.Begin(t.Context()); err != nil {
			t.Fatal(err)
		}

		poll.Until(t, "it is rebuilt", func() bool {
			known, _ := versions.Versions(t.Context())
			active, _ := rebuild.Of(known, operator.VersionActive)
			return active.Number == version
		})
		expect("rebuilt", version)
	}

	first.stop()
	second.stop()
	add()
	f.startProcessWith(p)
	expect("after an outage", 3)
}

func TestCountersDoNotDeadlock(t *testing.T) {
	f := newFixture(t)
	p := f.customProjection("counters", "CREATE TABLE counters (name text PRIMARY KEY, n int);",
		projection.On(func(q *pgx.Batch, _ *event.Recorded, placed *orderv1.OrderPlaced) {
			q.Queue(`INSERT INTO counters AS c VALUES ($1, 1) ON CONFLICT (name) DO UPDATE SET n = c.n + 1`,
				placed.GetCustomer())
		}))
	const events = 20_000
	f.batchRecords = 500
	processes := []*process{f.startProcessWith(p), f.startProcessWith(p)}
	for i := 0; i < events; {
		var some []logtest.Command
		for ; len(some) < 1000; i++ {
			some = append(some, logtest.One(fmt.Sprint("o-", i), &orderv1.OrderPlaced{
				Customer: fmt.Sprint(i * 7 % 10),
			}))
		}

		f.log.Append(t, "order", some...)
	}

	poll.Until(t, "all are counted", func() bool {
		return f.queryInt(`SELECT coalesce(sum(n), 0) FROM cqrsflow_views.counters`) == events
	})
	for _, p := range processes {
		if text := p.log.String(); strings.Contains(text, "level=WARN") {
			t.Error(text)
		}

		p.stop()
	}

	if n := f.queryInt(`SELECT deadlocks FROM pg_stat_database WHERE datname = current_database()`); n > 0 {
		t.Errorf("got %d deadlocks, want none", n)
	}
}
