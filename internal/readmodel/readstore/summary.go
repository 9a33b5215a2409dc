package readstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/pg"
)

const (
	// maxLatest limits Summary.Latest.
	maxLatest = 10
	// maxSearched is how many events of a type are searched for those of streams that have not been deleted.
	maxSearched = 1000
	// maxCountedExactly is the number of rows of one type at which counting stops, and a sample is used instead.
	maxCountedExactly = 2000
	// minSampled is the number of rows of one type that a sample must contain for an estimate.
	minSampled = 100
)

// Summary says what has happened in some aggregate types.
type Summary struct {
	// Totals has an element for each requested type, in the same order.
	Totals []Totals
	// Latest contains the last events that were recorded, the latest first. It leaves out deleted streams.
	Latest []EventHeader
}

// Totals are the numbers of one aggregate type, including its deleted streams. Commands without events are counted only
// until their outcomes expire. A transaction is counted once, for the type of its last event.
type Totals struct {
	Aggregate                          string
	Streams, Events, Accepted, Refused operator.Count
}

// EventHeader identifies an event, without its data.
type EventHeader struct {
	Aggregate, Stream, Type string
	Version                 event.Version
	RecordedTime            time.Time
}

// beginSummary leaves the planner only the ordered scans of indexes, which stop at their limits. Otherwise, it would
// read and sort all rows of a type or a tenant that its statistics take for small.
const beginSummary = `BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY;
	SET LOCAL enable_sort = off; SET LOCAL jit = off`

// Summary returns the totals and the latest events of aggregate types, for the tenant in ctx. The number of rows that
// it reads does not depend on the length of the history (ADR 129).
func (h *History) Summary(ctx context.Context, types []*aggregates.Type) (summary Summary, err error) {
	var scope summaryScope
	for _, typ := range types {
		tenant, err := typ.Tenant(ctx)
		if err != nil {
			return Summary{}, err
		}

		scope.aggregates = append(scope.aggregates, typ.Name)
		scope.tenants = append(scope.tenants, tenant)
	}

	err = pgx.BeginTxFunc(ctx, h.pool, pgx.TxOptions{BeginQuery: beginSummary}, func(tx pgx.Tx) (err error) {
		if scope.schema, err = h.activeSchema(ctx, tx); err != nil {
			return err
		}
		if summary.Totals, err = scope.totals(ctx, tx); err != nil {
			return err
		}

		summary.Latest, err = scope.latest(ctx, tx)
		return err
	})
	return summary, StoreError(ctx, "summarize the history", err)
}

// activeSchema returns the schema with the tables of the history. A view cannot be sampled.
func (h *History) activeSchema(ctx context.Context, tx pgx.Tx) (string, error) {
	sql := h.pool.SQL(`SELECT version FROM {meta}.versions WHERE consumer = $1 AND state = 'active'`)
	var version int
	err := tx.QueryRow(ctx, sql, HistoryModel.Name).Scan(&version)
	if errors.Is(err, pgx.ErrNoRows) {
		return "", fmt.Errorf("%w: the history has no active version", event.ErrUnavailable)
	}

	return h.pool.Version(HistoryModel.Name, version), err
}

// summaryScope selects the rows of a Summary: those of each aggregate type with the tenant at the same index.
type summaryScope struct {
	schema              string
	aggregates, tenants []string
}

// scopeSQL is the scope as a table. Its arguments are the aggregate types and the tenants.
const scopeSQL = `unnest($1::text[], $2::text[]) AS scope (aggregate, tenant)`

func (s summaryScope) latest(ctx context.Context, tx pgx.Tx) ([]EventHeader, error) {
	// "OFFSET 0" keeps the planner from reading all deletions in advance.
	sql := fmt.Sprintf(`SELECT latest.* FROM `+scopeSQL+`, LATERAL (
		SELECT aggregate, stream, type, version, recorded_time
		FROM (SELECT aggregate, stream, tenant, type, version, recorded_time FROM %[1]s
			WHERE aggregate = scope.aggregate AND tenant = scope.tenant ORDER BY recorded_time DESC LIMIT %[2]d) AS e
		WHERE NOT EXISTS (SELECT FROM %[1]s d WHERE d.type = '`+aggregates.DeletedType+`'
			AND (d.aggregate, d.stream, d.tenant) = (e.aggregate, e.stream, e.tenant) OFFSET 0)
		ORDER BY recorded_time DESC LIMIT %[3]d) AS latest`,
		pgx.Identifier{s.schema, "events"}.Sanitize(), maxSearched, maxLatest)
	rows, _ := tx.Query(ctx, sql, s.aggregates, s.tenants)
	events, err := pgx.CollectRows(rows, pgx.RowToStructByPos[EventHeader])
	if err != nil {
		return nil, err
	}

	slices.SortStableFunc(events, func(a, b EventHeader) int { // The events of a command have the same time.
		return cmp.Or(b.RecordedTime.Compare(a.RecordedTime), cmp.Compare(b.Version, a.Version))
	})
	return events[:min(len(events), maxLatest)], nil
}

// rowSet is a part of a table that has an index on the aggregate type, the tenant and one more column.
type rowSet struct {
	table, where string
	// order is the third column of the index. No other index may provide that order, or the planner could prefer it,
	// and read the rows of all types and tenants.
	order string
	// accepted and refused are the conditions for the rows that stand for such a command.
	accepted, refused string
}

var (
	firstEventRows = rowSet{
		table: "events", where: "version = 1", order: "event_offset",
		accepted: "false", refused: "false",
	}
	eventRows = rowSet{
		table: "events", where: "true", order: "recorded_time",
		accepted: "last_of_command AND causation_id IS NOT NULL", refused: "false",
	}
	eventlessRows = rowSet{
		table: "eventless", where: "true", order: "kind",
		accepted: "kind = 1 AND NOT replayed", refused: "kind > 1",
	}
)

func (r rowSet) columns() string { return r.accepted + " AS accepted, " + r.refused + " AS refused" }

// tally contains the numbers of a rowSet for one aggregate type.
type tally[N any] struct{ Rows, Accepted, Refused N }

func (s summaryScope) totals(ctx context.Context, tx pgx.Tx) ([]Totals, error) {
	streams, err := s.count(ctx, tx, firstEventRows)
	if err != nil {
		return nil, err
	}

	events, err := s.count(ctx, tx, eventRows)
	if err != nil {
		return nil, err
	}

	eventless, err := s.count(ctx, tx, eventlessRows)
	if err != nil {
		return nil, err
	}

	totals := make([]Totals, len(s.aggregates))
	for i, name := range s.aggregates {
		totals[i] = Totals{
			Aggregate: name,
			Streams:   streams[i].Rows,
			Events:    events[i].Rows,
			Accepted:  events[i].Accepted.Plus(eventless[i].Accepted),
			Refused:   eventless[i].Refused,
		}
	}

	return totals, nil
}

// count returns a tally for each aggregate type. It counts the types with few rows, and samples the others.
func (s summaryScope) count(ctx context.Context, tx pgx.Tx, set rowSet) ([]tally[operator.Count], error) {
	counted, err := s.countUpToLimit(ctx, tx, set)
	if err != nil {
		return nil, err
	}

	var sample pg.Sample
	var sampled map[string]tally[int64]
	hasReachedLimit := func(name string) bool { return counted[name].Rows == maxCountedExactly }
	if slices.ContainsFunc(s.aggregates, hasReachedLimit) {
		if sample, err = pg.SampleOf(ctx, tx, pgx.Identifier{s.schema, set.table}); err != nil {
			return nil, err
		}
		if sampled, err = s.countInSample(ctx, tx, set, sample); err != nil {
			return nil, err
		}
	}

	var tallies []tally[operator.Count]
	for _, name := range s.aggregates {
		tallies = append(tallies, combine(counted[name], sampled[name], sample))
	}

	return tallies, nil
}

func (s summaryScope) countUpToLimit(ctx context.Context, tx pgx.Tx, set rowSet) (map[string]tally[int64], error) {
	table := pgx.Identifier{s.schema, set.table}.Sanitize()
	rows := fmt.Sprintf(`%s, LATERAL (SELECT %s FROM %s
		WHERE %s AND aggregate = scope.aggregate AND tenant = scope.tenant ORDER BY %s DESC LIMIT %d) AS r`,
		scopeSQL, set.columns(), table, set.where, set.order, maxCountedExactly)
	return tallyByAggregate(ctx, tx, rows, s.aggregates, s.tenants)
}

func (s summaryScope) countInSample(
	ctx context.Context, tx pgx.Tx, set rowSet, sample pg.Sample,
) (map[string]tally[int64], error) {
	// A join with the scope could read the sample once for each type.
	rows := fmt.Sprintf(`(SELECT aggregate, %s FROM %s
		WHERE %s AND tenant = ($2::text[])[array_position($1::text[], aggregate)]) AS r`,
		set.columns(), sample.SQL("$3"), set.where)
	return tallyByAggregate(ctx, tx, rows, s.aggregates, s.tenants, sample.Percent())
}

// tallyByAggregate counts the rows of a FROM clause that has the columns aggregate, accepted and refused.
func tallyByAggregate(ctx context.Context, tx pgx.Tx, from string, args ...any) (map[string]tally[int64], error) {
	rows, _ := tx.Query(ctx, `SELECT aggregate, count(*), count(*) FILTER (WHERE accepted),
		count(*) FILTER (WHERE refused) FROM `+from+` GROUP BY aggregate`, args...)
	tallies := map[string]tally[int64]{}
	var aggregate string
	var row tally[int64]
	_, err := pgx.ForEachRow(rows, []any{&aggregate, &row.Rows, &row.Accepted, &row.Refused}, func() error {
		tallies[aggregate] = row
		return nil
	})
	return tallies, err
}

// combine returns the most precise numbers that the counted rows and the sampled rows of one aggregate type give.
func combine(counted, sampled tally[int64], sample pg.Sample) tally[operator.Count] {
	best := func(countedPart, sampledPart int64) operator.Count {
		switch {
		case counted.Rows < maxCountedExactly:
			return operator.Count{Value: countedPart, Precision: operator.Exact}
		case sample.IsComplete():
			return operator.Count{Value: sampledPart, Precision: operator.Exact}
		case sampled.Rows < minSampled:
			return operator.Count{Value: countedPart, Precision: operator.AtLeast}
		default:
			return operator.Estimate(max(countedPart, sample.Extrapolate(sampledPart)))
		}
	}

	return tally[operator.Count]{
		Rows:     best(counted.Rows, sampled.Rows),
		Accepted: best(counted.Accepted, sampled.Accepted),
		Refused:  best(counted.Refused, sampled.Refused),
	}
}
