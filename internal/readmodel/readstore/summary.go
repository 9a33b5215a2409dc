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
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

const (
	// maxLatest limits Summary.Latest.
	maxLatest = 10
	// maxSearched is how many events of a type are searched for those of streams that have not been deleted.
	maxSearched = 1000
	// maxCountedExactly is the number of a type's outcomes without events at which a sample is used instead.
	maxCountedExactly = 2000
	// minSampled is the number of a type's outcomes that a sample must contain for an estimate.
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

const beginSummary = `BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; ` + preferOrderedScans

// Summary returns the totals and the latest events of aggregate types, for the tenant in ctx. The number of rows that
// it reads does not depend on the length of the history.
//
// Outcomes without events have no counters, because these would have to follow their expiry and their copying between
// versions. They are counted up to a limit, and are extrapolated from a sample of pages beyond it. The planner's
// statistics cannot replace the sample, because they are stale after an import, and take the type and the tenant for
// independent.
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
		if scope.schema, err = activeSchema(ctx, h.pool.Names, tx); err != nil {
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

// activeSchema returns the schema with the tables of the history, for statements that the views cannot serve.
func activeSchema(ctx context.Context, names pg.Names, db pg.Querier) (string, error) {
	sql := names.SQL(`SELECT version FROM {meta}.versions WHERE consumer = $1 AND state = 'active'`)
	var version int
	err := db.QueryRow(ctx, sql, HistoryModel.Name).Scan(&version)
	if errors.Is(err, pgx.ErrNoRows) {
		return "", fmt.Errorf("%w: the history has no active version", event.ErrUnavailable)
	}

	return names.Version(HistoryModel.Name, version), err
}

// summaryScope selects the rows of a Summary: those of each aggregate type with the tenant at the same index.
type summaryScope struct {
	schema              string
	aggregates, tenants []string
}

// scopeSQL is the scope as a table. Its arguments are the aggregate types and the tenants.
const scopeSQL = `unnest($1::text[], $2::text[]) AS scope (aggregate, tenant)`

// latestOfScope selects the latest events of a row of scopeSQL, latest first. Of a large batch, it has only the last.
func latestOfScope(schema string, limit int) string {
	return fmt.Sprintf(`SELECT aggregate, stream, tenant, type, version, recorded_time FROM %s
		WHERE aggregate = scope.aggregate AND tenant = scope.tenant AND is_latest ORDER BY recorded_time DESC LIMIT %d`,
		pgx.Identifier{schema, "events"}.Sanitize(), limit)
}

// RecentEventsSQL returns a subquery for a FROM clause, with up to limit recent events of each aggregate type in $1.
// They belong to the tenant at the same index of $2, and have the columns aggregate, stream, tenant, type and version.
func RecentEventsSQL(ctx context.Context, db pg.DB, limit int) (string, error) {
	schema, err := activeSchema(ctx, db.Names, db)
	return `(SELECT e.* FROM ` + scopeSQL + `, LATERAL (` + latestOfScope(schema, limit) + `) AS e) AS recent`, err
}

func (s summaryScope) latest(ctx context.Context, tx pgx.Tx) ([]EventHeader, error) {
	// "OFFSET 0" keeps the planner from reading all deletions in advance.
	sql := fmt.Sprintf(`SELECT latest.* FROM `+scopeSQL+`, LATERAL (
		SELECT aggregate, stream, type, version, recorded_time FROM (%s) AS e
		WHERE NOT EXISTS (SELECT FROM %s d WHERE d.type = '`+aggregates.DeletedType+`'
			AND (d.aggregate, d.stream, d.tenant) = (e.aggregate, e.stream, e.tenant) OFFSET 0)
		ORDER BY recorded_time DESC LIMIT %d) AS latest`,
		latestOfScope(s.schema, maxSearched), pgx.Identifier{s.schema, "events"}.Sanitize(), maxLatest)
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

// tally contains the numbers of one aggregate type's outcomes without events.
type tally[N any] struct{ Rows, Accepted, Refused N }

func (s summaryScope) totals(ctx context.Context, tx pgx.Tx) ([]Totals, error) {
	eventless, err := s.countEventless(ctx, tx)
	if err != nil {
		return nil, err
	}

	rows, _ := tx.Query(ctx, `SELECT aggregate, counted.* FROM `+scopeSQL+`, LATERAL (
		SELECT coalesce(sum(streams), 0), coalesce(sum(events), 0), coalesce(sum(commands), 0)
		FROM `+pgx.Identifier{s.schema, "totals"}.Sanitize()+`
		WHERE aggregate = scope.aggregate AND tenant = scope.tenant) AS counted`, s.aggregates, s.tenants)
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (Totals, error) {
		exact := operator.Count{Precision: operator.Exact}
		totals := Totals{Streams: exact, Events: exact, Accepted: exact}
		err := row.Scan(&totals.Aggregate, &totals.Streams.Value, &totals.Events.Value, &totals.Accepted.Value)
		totals.Accepted = totals.Accepted.Plus(eventless[totals.Aggregate].Accepted)
		totals.Refused = eventless[totals.Aggregate].Refused
		return totals, err
	})
}

// countEventless returns a tally for each aggregate type. It counts the types with few rows, and samples the others.
// A type without tenants counts the rows of all tenants, as Refusals does, because a malformed key can name any tenant.
func (s summaryScope) countEventless(ctx context.Context, tx pgx.Tx) (map[string]tally[operator.Count], error) {
	// Only the index on the type and the tenant has these orders. With another, the planner could read all rows.
	table := pgx.Identifier{s.schema, "eventless"}
	limited := fmt.Sprintf(`%[1]s, LATERAL (
		(SELECT kind, replayed FROM %[2]s WHERE aggregate = scope.aggregate AND tenant = scope.tenant
			ORDER BY kind DESC LIMIT %[3]d)
		UNION ALL
		(SELECT kind, replayed FROM %[2]s WHERE scope.tenant = '' AND aggregate = scope.aggregate AND tenant > ''
			ORDER BY tenant DESC, kind DESC LIMIT %[3]d)
		LIMIT %[3]d) AS r`,
		scopeSQL, table.Sanitize(), maxCountedExactly)
	counted, err := tallyByAggregate(ctx, tx, limited, s.aggregates, s.tenants)
	if err != nil {
		return nil, err
	}

	var sample pg.Sample
	var sampled map[string]tally[int64]
	hasReachedLimit := func(name string) bool { return counted[name].Rows == maxCountedExactly }
	if slices.ContainsFunc(s.aggregates, hasReachedLimit) {
		if sample, err = pg.SampleOf(ctx, tx, table); err != nil {
			return nil, err
		}

		// A join with the scope could read the sample once for each type.
		inScope := sample.SQL("$3") + ` WHERE ($2::text[])[array_position($1::text[], aggregate)] IN ('', tenant)`
		if sampled, err = tallyByAggregate(ctx, tx, inScope, s.aggregates, s.tenants, sample.Percent()); err != nil {
			return nil, err
		}
	}

	tallies := map[string]tally[operator.Count]{}
	for _, name := range s.aggregates {
		tallies[name] = combine(counted[name], sampled[name], sample)
	}

	return tallies, nil
}

// tallyByAggregate counts the rows of a FROM clause that has the columns aggregate, kind and replayed.
func tallyByAggregate(ctx context.Context, tx pgx.Tx, from string, args ...any) (map[string]tally[int64], error) {
	rows, _ := tx.Query(ctx, `SELECT aggregate, count(*), count(*) FILTER (WHERE kind = 1 AND NOT replayed),
		count(*) FILTER (WHERE kind > 1) FROM `+from+` GROUP BY aggregate`, args...)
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
		Accepted: best(counted.Accepted, sampled.Accepted),
		Refused:  best(counted.Refused, sampled.Refused),
	}
}
