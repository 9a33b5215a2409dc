//go:build integration || full

package rebuild_test

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/internal/custom"
	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/consumers/internal/tenancy"
	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// report returns a release of a projection that runs statements for each paid order. They get the order's number.
func report(schemaVersion int, tables string, statements ...string) readmodel.Projection {
	return readmodel.Projection{Aggregates: []string{"order"}, Model: custom.FromSpec(projection.Spec{
		Name:          "report",
		SchemaVersion: schemaVersion,
		Migrations:    fstest.MapFS{"00001_tables.sql": {Data: []byte("-- +goose Up\n" + tables)}},
		On: []projection.Handler{projection.On(func(q *pgx.Batch, e *event.Recorded, _ *orderv1.OrderPaid) {
			for _, statement := range statements {
				q.Queue("WITH o AS (SELECT substr($1, 3)::int AS n) "+statement, string(e.Stream))
			}
		})},
	})}
}

// revenue returns a release of a report by day and country. pence is the SQL for the revenue of the order n.
func revenue(schemaVersion int, pence string) readmodel.Projection {
	return report(schemaVersion,
		`CREATE TABLE report (day date, country text, pence bigint NOT NULL, PRIMARY KEY (day, country));`,
		`INSERT INTO report SELECT date '2010-12-01' + n % 3, 'c' || n % 2, `+pence+` FROM o
		ON CONFLICT (day, country) DO UPDATE SET pence = report.pence + excluded.pence`)
}

// withoutPostage is the revenue of the second release, which is lower for one country.
const withoutPostage = "100 - n % 2 * 10"

// serve runs a release, and waits until it has applied the log.
func (f *fixture) serve(release readmodel.Projection) *process {
	f.t.Helper()
	require.NoError(f.t, postgres.Migrate(f.t.Context(), postgres.Config{URL: f.url}, release.Model))
	p := f.startProcessWith(release)
	p.awaitReady(f.t)
	poll.Until(f.t, "the version is filled", func() bool {
		return f.queryInt(fmt.Sprintf(`SELECT (filled_version = active_version)::int FROM cqrsflow_meta.consumers
			WHERE consumer = '%s'`, release.Model.Name())) == 1
	})
	return p
}

func (f *fixture) awaitRevenue(pence int) {
	f.t.Helper()
	poll.Until(f.t, "readers see the revenue", func() bool {
		return f.queryInt(`SELECT coalesce(sum(pence), 0) FROM cqrsflow_views.report`) == pence
	})
}

func (f *fixture) diffConfig() runner.Config {
	return runner.Config{
		Client:         f.log.Client(),
		Aggregates:     logtest.Types(f.t, "order", "customer"),
		SessionTimeout: 6 * time.Second,
		Logger:         slog.New(slog.DiscardHandler),
	}
}

func (f *fixture) diff(release readmodel.Projection, ignore ...string) (*postgres.Diff, error) {
	options := postgres.DiffOptions{Ignore: ignore, Examples: 1, Progress: func(int64, int64) {}}
	return f.store.Diff(f.t.Context(), release, f.diffConfig(), options)
}

// counts returns the numbers of a table: its old rows, and the changed, removed and added rows.
func counts(d postgres.TableDiff) []int64 { return []int64{d.OldRows, d.Changed, d.Removed, d.Added} }

func TestDiffComparesBothVersionsAfterTheSameEvents(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.sell(6)
	f.serve(revenue(1, "100"))
	second := revenue(2, withoutPostage)
	require.NoError(t, f.migrate(second))

	// Orders arrive after the migration, and again while the new version catches up.
	f.sell(6)
	f.awaitRevenue(1200)
	var once sync.Once
	got, err := f.store.Diff(t.Context(), second, f.diffConfig(), postgres.DiffOptions{
		Examples: 1,
		Progress: func(int64, int64) {
			once.Do(func() {
				f.sell(6)
				f.awaitRevenue(1800)
			})
		},
	})
	require.NoError(t, err)
	assert.Equal(t, []postgres.TableDiff{{
		Table: "report", Key: []string{"day", "country"}, OldRows: 6, NewRows: 6, Changed: 3,
		Columns: []postgres.ColumnDiff{
			{Column: "day", OldType: "date", NewType: "date"},
			{Column: "country", OldType: "text", NewType: "text"},
			{
				Column: "pence", OldType: "bigint", NewType: "bigint", Changed: 3,
				OldSum: "1800", NewSum: "1710", Difference: "-90",
			},
		},
		Examples: []postgres.RowDiff{{
			Change: postgres.Changed,
			Key:    `["2010-12-01", "c1"]`,
			Values: []postgres.ValueChange{{Column: "pence", Old: "300", New: "270"}},
		}},
	}}, got.Tables)
}

// The new version stops in the middle of a batch, where the active version stands. The deployment continues there.
func TestDiffStopsTheNewVersionAtTheCheckpointsOfTheActiveOne(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.sell(6)
	old := f.serve(revenue(1, "100"))
	second := revenue(2, withoutPostage)
	require.NoError(t, f.migrate(second))
	f.sell(12)
	f.awaitRevenue(1800)
	old.stop()
	f.sell(12)

	got, err := f.diff(second)
	require.NoError(t, err)
	assert.Equal(t, "1710", got.Tables[0].Columns[2].NewSum)
	assert.Equal(t, partitions, f.queryInt(`SELECT count(DISTINCT (partition, command_offset, leader_epoch))
		FROM cqrsflow_meta.checkpoints WHERE consumer = 'report'`), "both versions have the same last commands")

	f.serve(second)
	f.awaitRevenue(2850)
}

func TestDiffRefusesWhatItCannotCompare(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	first, second := revenue(1, "100"), revenue(2, withoutPostage)
	refusal := func(release readmodel.Projection, ignore ...string) error {
		_, err := f.diff(release, ignore...)
		return err
	}
	assert.ErrorContains(t, refusal(second), "readers see no complete version")

	f.sell(6)
	old := f.serve(first)
	assert.ErrorContains(t, refusal(first), "readers already see this release's version")
	assert.ErrorContains(t, refusal(second), "run `cqrsflow migrate` first")

	withOutcomes := second
	withOutcomes.Sources = []readmodel.Source{readmodel.Events, readmodel.Outcomes}
	assert.ErrorContains(t, refusal(withOutcomes), "reads the outcomes of commands")

	old.stop()
	f.sell(1)
	require.NoError(t, f.migrate(second))
	assert.ErrorContains(t, refusal(second), "that the active version has not applied")

	f.serve(first)
	f.awaitRevenue(700)
	require.NoError(t, refusal(second))
	assert.ErrorContains(t, refusal(second, "penny"), `there is no column "penny"`)

	_, err := f.store.Pool().Exec(t.Context(),
		`UPDATE cqrsflow_meta.checkpoints SET topic_id = gen_random_uuid() WHERE consumer = 'report' AND version = 2`)
	require.NoError(t, err)
	assert.ErrorContains(t, refusal(second), "was replaced or recovered")
}

func TestDiffOfVersionsThatReadDifferentLogs(t *testing.T) {
	t.Parallel()
	for name, isAdded := range map[string]bool{"added": true, "removed": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			first, second := revenue(1, "100"), revenue(2, withoutPostage)
			if isAdded {
				second.Aggregates = []string{"order", "customer"}
			} else {
				first.Aggregates = []string{"order", "customer"}
			}

			f.sell(6)
			f.serve(first)
			require.NoError(t, f.migrate(second))
			got, err := f.diff(second)
			require.NoError(t, err)
			assert.Equal(t, []int64{6, 3, 0, 0}, counts(got.Tables[0]))

			f.sell(6)
			f.awaitRevenue(1200)
			got, err = f.diff(second)
			if isAdded {
				require.ErrorContains(t, err, "only the new version of report reads customer")
				return
			}

			require.NoError(t, err)
			assert.Equal(t, "-60", got.Tables[0].Columns[2].Difference)
		})
	}
}

func TestDiffOfTablesThatHaveChangedTheirShape(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.sell(4)
	f.serve(report(1, `
		CREATE TABLE report (id int PRIMARY KEY, t text, price int, gone int, seen timestamptz DEFAULT now());
		CREATE TABLE keyless (parity int);
		CREATE TABLE rekeyed (id int PRIMARY KEY, parity int);
		CREATE TABLE dropped (id int PRIMARY KEY);`,
		`INSERT INTO report SELECT n, 'same', 5, 1 FROM o`,
		`INSERT INTO keyless SELECT n % 2 FROM o`,
		`INSERT INTO rekeyed SELECT n, n % 2 FROM o`,
		`INSERT INTO dropped SELECT n FROM o`))
	second := report(2, `
		CREATE TABLE report (
			fresh float8, price numeric(8, 2), id text PRIMARY KEY, t text, seen timestamptz DEFAULT now());
		CREATE TABLE keyless (parity int);
		CREATE TABLE rekeyed (id int, parity int, PRIMARY KEY (parity, id));
		CREATE TABLE created (id int PRIMARY KEY, units int) PARTITION BY HASH (id);
		CREATE TABLE created_0 PARTITION OF created FOR VALUES WITH (MODULUS 1, REMAINDER 0);`,
		`INSERT INTO report SELECT 0.1, CASE n WHEN 0 THEN 5.5 ELSE 5 END, n + 1, 'same' FROM o`,
		`INSERT INTO keyless SELECT least(n, 1) FROM o`,
		`INSERT INTO rekeyed SELECT n, n % 2 FROM o`,
		`INSERT INTO created SELECT n, 2 FROM o`)
	require.NoError(t, f.migrate(second))

	got, err := f.diff(second, "report.seen")
	require.NoError(t, err)
	tables := map[string]postgres.TableDiff{}
	summary := map[string]string{}
	for _, table := range got.Tables {
		tables[table.Table] = table
		summary[table.Table] = fmt.Sprint(table.Change, table.Key, counts(table))
	}

	assert.Equal(t, map[string]string{
		"report":  "[id] [4 1 1 1]",
		"keyless": "[] [4 0 1 1]",
		"rekeyed": "[] [4 0 0 0]",
		"dropped": "removed[id] [4 0 4 0]",
		"created": "added[id] [0 0 0 4]",
	}, summary)
	assert.Equal(t, []postgres.ColumnDiff{
		{Column: "fresh", Change: postgres.Added, NewType: "double precision", NewSum: "0.4"},
		{
			Column: "price", Change: postgres.Retyped, OldType: "integer", NewType: "numeric(8,2)", Changed: 1,
			OldSum: "20", NewSum: "20.50", Difference: "0.50",
		},
		{Column: "id", Change: postgres.Retyped, OldType: "integer", NewType: "text"},
		{Column: "t", OldType: "text", NewType: "text"},
		{Column: "gone", Change: postgres.Removed, OldType: "integer", OldSum: "4"},
	}, tables["report"].Columns)
	assert.Equal(t, []postgres.RowDiff{
		{Change: postgres.Added, Key: "0", Values: []postgres.ValueChange{{Column: "units", New: "2"}}},
	}, tables["created"].Examples)

	got, err = f.diff(second)
	require.NoError(t, err)
	assert.EqualValues(t, 3, got.Tables[len(got.Tables)-1].Changed, "unless it is ignored, the time differs")
}

func TestDiffHasTheRowsOfAllTenants(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	release := func(schemaVersion int, pence string) readmodel.Projection {
		p := report(schemaVersion,
			`CREATE TABLE report (tenant text NOT NULL, id int, pence int, PRIMARY KEY (tenant, id));`,
			`INSERT INTO all_report SELECT tenant, n, `+pence+` FROM o, unnest('{acme,zeta}'::text[]) tenant`)
		p.Model = tenancy.Model(p.Model)
		return p
	}
	f.sell(2)
	f.serve(release(1, "100"))
	second := release(2, "CASE tenant WHEN 'zeta' THEN 90 ELSE 100 END")
	require.NoError(t, f.migrate(second))

	got, err := f.diff(second)
	require.NoError(t, err)
	assert.Equal(t, []int64{4, 2, 0, 0}, counts(got.Tables[0]))
	assert.Equal(t, `["zeta", 0]`, got.Tables[0].Examples[0].Key)
}

func TestDiffOfAListComparesWhatReadersSee(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	first, second, _ := releases(t)
	f.sell(3)
	f.serve(first)
	require.NoError(t, f.migrate(second))

	got, err := f.diff(second)
	require.NoError(t, err)
	require.Len(t, got.Tables, 1)
	assert.Equal(t, []int64{3, 3, 0, 0}, counts(got.Tables[0]))
	require.Len(t, got.Tables[0].Examples[0].Values, 1)
	assert.Contains(t, got.Tables[0].Examples[0].Values[0].New, `"cancelReason": "later"`)

	sums := map[string]string{}
	for _, column := range got.Tables[0].Columns {
		assert.Empty(t, column.Change, column.Column)
		assert.NotEqual(t, "snapshot", column.Column)
		sums[column.Column] = column.NewSum
	}

	assert.Equal(t, "3.00", sums["total"])
}

func TestDiffHidesPersonalDataUnlessItIsAskedFor(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	const tables = `CREATE TABLE report (email text PRIMARY KEY, name text); CREATE TABLE keyless (name text);`
	release := func(schemaVersion int, name string) readmodel.Projection {
		return report(schemaVersion, tables,
			`INSERT INTO report SELECT 'ada@example.org', '`+name+`' FROM o`,
			`INSERT INTO keyless SELECT '`+name+`' FROM o`)
	}
	f.sell(1)
	f.serve(release(1, "ada l."))
	second := release(2, "ada lovelace")
	require.NoError(t, f.migrate(second))

	cfg := f.diffConfig()
	orders := *cfg.Aggregates["order"]
	orders.Personal = true
	cfg.Aggregates["order"] = &orders
	diffAsJSON := func(reveals bool) string {
		options := postgres.DiffOptions{Examples: 1, RevealsPersonalData: reveals}
		got, err := f.store.Diff(t.Context(), second, cfg, options)
		require.NoError(t, err)
		text, err := json.Marshal(got)
		require.NoError(t, err)
		return string(text)
	}

	assert.NotContains(t, diffAsJSON(false), "ada")
	assert.Contains(t, diffAsJSON(false), `{"change":"changed","values":[{"column":"name"}]}`)
	assert.Contains(t, diffAsJSON(true), "ada@example.org")
}
