package service_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/readoptions"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/searchtest"
	"github.com/cqrsflow/cqrsflow/query/internal/service"
)

// tracedList is an empty list that records its statements.
type tracedList struct {
	list       *listing.List
	db         pg.DB
	statements []string
}

func newTracedList(f *testing.F, typ *aggregates.Type, options listing.Options) *tracedList {
	f.Helper()
	side := searchtest.New(f, pgtest.URL(f), typ, options)
	l := &tracedList{list: side.List, db: side.Store.Pool()}
	config := l.db.Config()
	config.ConnConfig.Tracer = l
	config.ConnConfig.RuntimeParams["plan_cache_mode"] = "force_custom_plan" // converts the values even without rows
	var err error
	l.db.Pool, err = pgxpool.NewWithConfig(f.Context(), config)
	require.NoError(f, err)
	f.Cleanup(l.db.Close)
	return l
}

func (l *tracedList) TraceQueryStart(ctx context.Context, _ *pgx.Conn, data pgx.TraceQueryStartData) context.Context {
	l.statements = append(l.statements, data.SQL)
	return ctx
}

func (l *tracedList) TraceBatchStart(ctx context.Context, _ *pgx.Conn, data pgx.TraceBatchStartData) context.Context {
	for _, query := range data.Batch.QueuedQueries {
		l.statements = append(l.statements, query.SQL)
	}

	return ctx
}

func (*tracedList) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData)     {}
func (*tracedList) TraceBatchQuery(context.Context, *pgx.Conn, pgx.TraceBatchQueryData) {}
func (*tracedList) TraceBatchEnd(context.Context, *pgx.Conn, pgx.TraceBatchEndData)     {}

// run returns the statements of a query.
func (l *tracedList) run(ctx context.Context, filters []readoptions.Filter, q reads.ListQuery) (_ []string, err error) {
	list := service.List{List: l.list, States: readstore.NewStates(l.db, l.list)}
	if q.Where, err = list.Conditions(filters); err != nil {
		return nil, err
	}

	l.statements = nil
	config := service.Config{
		Guard:    access.NewGuard(access.Config{}),
		Progress: map[string]readstore.Progress{l.list.Name(): &history{}},
	}
	_, err = service.New(config).Rows(ctx, reads.Request{}, list, q)
	return l.statements, err
}

// withHarmlessValues replaces all values that do not come from the schema.
func (l *tracedList) withHarmlessValues(filters []readoptions.Filter) {
	for _, filter := range filters {
		kind := l.list.Fields[slices.IndexFunc(l.list.Fields, func(f listing.Field) bool {
			return f.Name == filter.Field
		})].Kind
		for i, value := range filter.Values {
			switch kind {
			case listing.Enum, listing.Bool:
			case listing.Time:
				filter.Values[i] = "2000-01-01"
			case listing.Text:
				filter.Values[i] = strings.Repeat("x", len(value))
			default:
				filter.Values[i] = "1"
			}
		}
	}
}

// parseFilters parses lines such as "note =a|b" and "number !>1". The operators are = & > < and ^.
func parseFilters(text string) (filters []readoptions.Filter) {
	for line := range strings.SplitSeq(text, "\n") {
		field, rest, _ := strings.Cut(line, " ")
		if rest, isNegated := strings.CutPrefix(rest, "!"); rest != "" {
			filters = append(filters, readoptions.Filter{
				Field:    field,
				Operator: readoptions.OpIn + readoptions.Operator(strings.IndexByte("=&><^", rest[0])),
				Values:   strings.Split(rest[1:], "|"),
				Negated:  isNegated,
			})
		}
	}

	return filters
}

// A query of a list is refused as invalid, or PostgreSQL accepts it. The caller's values reach PostgreSQL only as
// parameters, so the statements are the same for other values.
func FuzzListQuery(f *testing.F) {
	for _, filters := range []string{
		"note =it's|?|$1\nowner !=Ada\nflag =true\nstatus =running",
		"number >-1\nnumber !=007|99999999999999999999\nvalue <1e308\nvalue =0x1p-1074",
		"measuredAt >1997-01-01\nmeasuredAt <9999-12-31T23:59:59.9999999Z\nmeasuredAt ^0001-01-02T00:00:00+23:00",
		"tags &a\"|\\u0000\nphases !=running\ncounts =-0\nparts.number =1\nparts.owner =É",
		"note =" + strings.Repeat("é", listing.PrefixLength),
		strings.Repeat("x", 5000) + " =unknown",
	} {
		f.Add(false, filters, "-value", "", "tags number")
		f.Add(false, filters, "", `it's "a b" c* 東京x* \ &`, "")
	}

	f.Add(true, "total >0.5\ntotal !=999999999999.99", "total", "", "")
	samples := newTracedList(f, searchtest.Trials(f), listing.Options{
		List: []string{
			"note", "owner", "flag", "status", "number", "value", "measuredAt", "tags", "phases", "counts",
			"parts.number", "parts.owner",
		},
		Search: []string{"note"},
	})
	for i, field := range samples.list.Fields {
		samples.list.Fields[i].IgnoreCase = strings.HasSuffix(field.Name, "owner")
	}

	sales := newTracedList(f, searchtest.Sales(f), listing.Options{List: []string{"total"}})
	f.Fuzz(func(t *testing.T, hasMoney bool, filterText, sort, search, facets string) {
		list := samples
		if hasMoney {
			list = sales
		}

		filters := parseFilters(filterText)
		q := reads.ListQuery{Sort: sort, Search: search, Facets: strings.Fields(facets), Limit: 1, Count: true}
		statements, err := list.run(t.Context(), filters, q)
		if err != nil {
			require.ErrorIs(t, err, event.ErrInvalid)
			require.Empty(t, pg.SQLState(err), "PostgreSQL has refused the query: %v", err)
			require.Less(t, len(err.Error()), 5000, "the error repeats a long input")
			return
		}

		list.withHarmlessValues(filters)
		if strings.Contains(strings.Join(statements, ""), "tsquery") {
			q.Search = "x"
		}
		if strings.Contains(strings.Join(statements, ""), listing.IsLongSQL) { // A phrase has a further statement.
			q.Search = `"x y"`
		}

		harmless, err := list.run(t.Context(), filters, q)
		require.NoError(t, err)
		require.NotEmpty(t, statements)
		require.Equal(t, harmless, statements)
	})
}
