//go:build integration || full

package lists_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/enginetest"
	"github.com/cqrsflow/cqrsflow/consumers/internal/lists"
	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	samplev1 "github.com/cqrsflow/cqrsflow/internal/testkit/schemas/cqrsflow/sample/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/searchtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

type sample = *samplev1.Sample

func TestColumnsOfRelations(t *testing.T) {
	t.Parallel()
	typ := searchtest.Trials(t, decider.Relation("user", sample.GetNote)) // "user" is a keyword of SQL
	side := searchtest.New(t, pgtest.URL(t), typ, listing.Options{})

	t.Run("invalid, empty and repeated IDs are left out", func(t *testing.T) {
		side.Put("a", searchtest.Trial(1, strings.Repeat("x", 9000), "cleo", "", "eve,bea", "nul\x00", "ada", "cleo"))

		var got string
		const sql = `SELECT format('%L %s %s', owner, testers, "user") FROM {views}.lab_tests WHERE id = 'a'`
		must(t, side.Store.Pool().QueryRow(t.Context(), sql).Scan(&got))
		if want := "'' {ada,cleo} blue"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})

	t.Run("no user is cut off", func(t *testing.T) {
		testers := make([]string, 10_000)
		for i := range testers {
			testers[i] = fmt.Sprint("u-", i)
		}

		side.Put("b", searchtest.Trial(1, "", testers...))
		if _, err := side.States.Get(t.Context(), "b", policy.Related("u-9999", "testers")); err != nil {
			t.Error(err)
		}
	})
}

func TestAPanickingRelationRejectsTheEvent(t *testing.T) {
	t.Parallel()
	typ := searchtest.Trials(t, decider.Relation("lead", func(s sample) string { return s.Tags[0] }))
	side := searchtest.New(t, pgtest.URL(t), typ, listing.Options{})

	err := apply(side, side.Event("a", 1, searchtest.Trial(1, "", "ada")), side.Event("b", 1, searchtest.Trial(2, "")))

	var rejection *readmodel.RejectionError
	require.True(t, asRejection(err, &rejection), "got %v, want a rejection", err)
	assert.EqualValues(t, 1, rejection.Offset)
	assert.ErrorContains(t, err, `"lead": the function panicked`)
}

func TestChangedRelationsNeedANewVersion(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t)
	listWith := func(options ...decider.Option) *listing.List {
		list, err := listing.New(enginetest.Latest(t, "lab-test", &samplev1.Sample{}, sample.GetOwner, options...),
			listing.Options{})
		must(t, err)
		return list
	}
	migrate := func(list *listing.List) error {
		return postgres.Migrate(t.Context(), postgres.Config{URL: url}, lists.Model{List: list})
	}

	author := decider.Relation("author", sample.GetNote)
	side := searchtest.New(t, url, listWith(author).Type, listing.Options{})
	side.Put("a", &samplev1.Sample{Note: "ada"})
	must(t, migrate(listWith(author)))

	testers := decider.Relation("testers", sample.GetTags)
	severalAuthors := decider.Relation("author", func(s sample) []string { return []string{s.Note} })
	for change, options := range map[string][]decider.Option{
		"added":          {author, testers},
		"removed":        {},
		"renamed":        {decider.Relation("writer", sample.GetNote)},
		"several users":  {severalAuthors},
		"another field":  {decider.Relation("author", sample.GetOwner)},
		"a nested field": {decider.Relation("author", func(s sample) string { return s.Parts[0].Note })},
	} {
		t.Run(change, func(t *testing.T) {
			err := migrate(listWith(options...))
			if !errors.Is(err, event.ErrConfig) || !strings.Contains(err.Error(), "raise cqrsflow.ListVersion") {
				t.Errorf("got %v, want ErrConfig that says to raise the version", err)
			}
		})
	}

	t.Run("until the rebuild is complete, new relations are unavailable", func(t *testing.T) {
		next := listWith(severalAuthors, testers)
		next.Version++
		must(t, migrate(next))

		rows := readstore.NewStates(side.Store.Pool(), next)
		for _, relation := range []string{"author", "testers"} {
			scope := policy.Related("ada", relation)
			_, getErr := rows.Get(t.Context(), "a", scope)
			_, listErr := rows.List(t.Context(), readstore.StateFilter{Scope: &scope, Limit: 1, Count: true})
			if !errors.Is(getErr, event.ErrUnavailable) || !errors.Is(listErr, event.ErrUnavailable) {
				t.Errorf("%s: got %v and %v, want ErrUnavailable", relation, getErr, listErr)
			}
		}
	})
}

// statements is a pgx.QueryTracer and a pgx.BatchTracer that records the statements which read a list.
type statements struct{ all []pgx.TraceQueryStartData }

func (s *statements) TraceQueryStart(ctx context.Context, _ *pgx.Conn, q pgx.TraceQueryStartData) context.Context {
	if strings.Contains(q.SQL, " AS listed ") {
		s.all = append(s.all, q)
	}

	return ctx
}

func (s *statements) TraceBatchQuery(ctx context.Context, conn *pgx.Conn, q pgx.TraceBatchQueryData) {
	s.TraceQueryStart(ctx, conn, pgx.TraceQueryStartData{SQL: q.SQL, Args: q.Args})
}

func (*statements) TraceBatchStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceBatchStartData) context.Context {
	return ctx
}

func (*statements) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}
func (*statements) TraceBatchEnd(context.Context, *pgx.Conn, pgx.TraceBatchEndData) {}

// planNode is a node in the output of EXPLAIN (ANALYZE, FORMAT JSON).
type planNode struct {
	Table   string  `json:"Relation Name"`
	Rows    float64 `json:"Actual Rows"`
	Removed float64 `json:"Rows Removed by Filter"`
	Loops   float64 `json:"Actual Loops"`
	Plans   []planNode
}

// rowsRead returns how many rows of the list's table the node and its children have read.
func (n planNode) rowsRead() (count int) {
	if n.Table == "states" {
		count = int((n.Rows + n.Removed) * n.Loops)
	}

	for _, child := range n.Plans {
		count += child.rowsRead()
	}

	return count
}

// A user's pages read only the rows of that user, in any order. No user is frequent, so PostgreSQL has no statistics
// about the users in the array.
func TestPagesOfRelationsUseIndexes(t *testing.T) {
	total := 30_000
	if testmode.Full {
		total = 300_000
	}

	for _, tenant := range []string{"", "acme"} {
		t.Run("tenant "+tenant, func(t *testing.T) {
			typ := new(*searchtest.Trials(t))
			typ.Tenanted = tenant != ""
			checkPlans(t, typ, tenant, total)
		})
	}
}

// checkPlans fills a list with rows, of which ada owns three and tests three, and explains her queries.
func checkPlans(t *testing.T, typ *aggregates.Type, tenant string, total int) {
	url := pgtest.URL(t)
	side := searchtest.New(t, url, typ, listing.Options{List: []string{"number"}})
	db := side.Store.Pool()
	_, err := db.Exec(t.Context(), fmt.Sprintf(`INSERT INTO cqrsflow_lab_tests_v1.states
			(id, tenant, version, owner, testers, state, created_at, updated_at, snapshot, bytes, words)
		SELECT 's-' || n, '%s', 1, CASE WHEN n %% %[3]d = 1 THEN 'ada' ELSE 'o-' || n / 10 END,
			ARRAY['t-' || n, CASE WHEN n %% %[3]d = 2 THEN 'ada' ELSE 'u-' || n END], jsonb_build_object('number', n),
			to_timestamp(n), to_timestamp(n), '', 20, ''
		FROM generate_series(1, %[2]d) AS n;
		ANALYZE cqrsflow_lab_tests_v1.states`, tenant, total, total/3))
	must(t, err)

	config, err := pgxpool.ParseConfig(url)
	must(t, err)
	traced := &statements{}
	config.ConnConfig.Tracer = traced
	tracedDB := db
	tracedDB.Pool, err = pgxpool.NewWithConfig(t.Context(), config)
	must(t, err)
	defer tracedDB.Close()

	ctx := principal.WithTenant(t.Context(), tenant)
	rows := readstore.NewStates(tracedDB, side.List)
	for _, relations := range [][]string{{"owner"}, {"testers"}, {"owner", "testers"}} {
		for _, sort := range []string{"-createdAt", "id", "number"} {
			traced.all = nil
			scope := policy.Related("ada", relations...)
			filter := readstore.StateFilter{Scope: &scope, Sort: sort, Limit: 2, Count: true, Facets: side.List.Fields}
			first, err := rows.List(ctx, filter)
			must(t, err)
			filter.Cursor = first.Cursor
			_, err = rows.List(ctx, filter)
			must(t, err)
			if first.Total != 3*len(relations) || len(traced.all) != 2 {
				t.Fatalf("%s: got a total of %d and %d statements, want %d, and one for each page",
					scope, first.Total, len(traced.all), 3*len(relations))
			}

			scans := []int{2, 1} // The first page reads its rows again for the counts.
			for page, statement := range traced.all {
				var plans []struct {
					Plan planNode
					Time float64 `json:"Execution Time"`
				}
				explain := "EXPLAIN (ANALYZE, FORMAT JSON) " + statement.SQL
				must(t, db.QueryRow(ctx, explain, statement.Args...).Scan(&plans))

				read := plans[0].Plan.rowsRead()
				t.Logf("%s by %s: %d of %d rows in %.2f ms", scope, sort, read, total, plans[0].Time)
				if limit := 2 * scans[page] * first.Total; read > limit {
					t.Errorf("%s by %s: read %d rows, want at most %d: %s", scope, sort, read, limit, statement.SQL)
				}
			}
		}
	}
}
