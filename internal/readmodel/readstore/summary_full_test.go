//go:build full

package readstore_test

import (
	"context"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/tidwall/gjson"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// statementLog is a pgx.QueryTracer that records the statements of one goroutine.
type statementLog []pgx.TraceQueryStartData

func (l *statementLog) TraceQueryStart(ctx context.Context, _ *pgx.Conn, data pgx.TraceQueryStartData) context.Context {
	*l = append(*l, data)
	return ctx
}

func (*statementLog) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

// pagesRead runs the statements again, and returns how many pages the queries among them have read.
func (l *statementLog) pagesRead(t *testing.T, db pg.DB) (pages int64) {
	t.Helper()
	conn, err := db.Acquire(t.Context())
	require.NoError(t, err)
	defer conn.Release()

	var milliseconds float64
	for _, statement := range *l {
		if !strings.HasPrefix(statement.SQL, "SELECT") {
			_, err := conn.Exec(t.Context(), statement.SQL, statement.Args...)
			require.NoError(t, err)
			continue
		}

		const explain = "EXPLAIN (ANALYZE, BUFFERS, TIMING OFF, FORMAT JSON) "
		var text string
		require.NoError(t, conn.QueryRow(t.Context(), explain+statement.SQL, statement.Args...).Scan(&text))
		plan := gjson.Get(text, "0")
		pages += plan.Get("Plan.Shared Hit Blocks").Int() + plan.Get("Plan.Shared Read Blocks").Int()
		milliseconds += plan.Get("Planning Time").Float() + plan.Get("Execution Time").Float()
	}

	t.Logf("%d pages in %.1f ms", pages, milliseconds)
	return pages
}

// The first page of the console and the page of a consumer read only a small part of a million events.
func TestAMillionEvents(t *testing.T) {
	s, db := side(t)
	s.Exec(`ALTER TABLE cqrsflow_history_v1.events SET (autovacuum_enabled = false)`)
	addStreams(s, "tenanted", "initech", 5, 2)
	s.Exec(`ANALYZE cqrsflow_history_v1.events`)
	addStreams(s, "tenanted", "acme", 10, 210)
	addStreams(s, "shared", "", 100_000, 6)
	addStreams(s, "tenanted", "globex", 100, 4000)
	addOutcomes(s, "shared", "", 100_000, event.Rejected, false)

	var statements statementLog
	cfg := db.Config()
	cfg.ConnConfig.Tracer = &statements
	pool, err := pgxpool.NewWithConfig(t.Context(), cfg)
	require.NoError(t, err)
	defer pool.Close()
	history := readstore.NewHistory(pg.DB{Pool: pool}, nil)

	for _, statistics := range []string{"stale", "current"} {
		for _, tenant := range []string{"initech", "acme", "globex", "new"} {
			t.Run(statistics+" statistics, "+tenant, func(t *testing.T) {
				statements = nil
				summary := summarize(t, history, tenant, sharedType, tenantedType, &aggregates.Type{Name: "unused"})

				assert.Len(t, summary.Latest, 10)
				assert.EqualValues(t, 600_000, summary.Totals[0].Events.Value)
				assert.EqualValues(t, 100_000, summary.Totals[0].Streams.Value)
				assert.InEpsilon(t, 100_000, summary.Totals[0].Refused.Value, 0.1)
				assert.Less(t, statements.pagesRead(t, db), int64(5000), "the events have about 30,000 pages")
			})
		}

		s.Exec(`ANALYZE`)
	}

	t.Run("the rows of a read model", func(t *testing.T) {
		size := s.Size("history")
		require.Len(t, size.Tables, 4)
		assert.Equal(t, "cqrsflow_history_v1.events", size.Tables[1].Table)
		assert.Equal(t, operator.Estimated, size.Tables[1].Rows.Precision)
		assert.InEpsilon(t, 1_000_000, size.Tables[1].Rows.Value, 0.1)

		tx, err := db.Begin(t.Context())
		require.NoError(t, err)
		sample, err := pg.SampleOf(t.Context(), tx, pgx.Identifier{"cqrsflow_history_v1", "events"})
		require.NoError(t, err)
		require.NoError(t, tx.Rollback(t.Context()))
		statements = statementLog{{SQL: "SELECT count(*) FROM " + sample.SQL("$1"), Args: []any{sample.Percent()}}}
		assert.Less(t, statements.pagesRead(t, db), int64(1200))
	})
}
