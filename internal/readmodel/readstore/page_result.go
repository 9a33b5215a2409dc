package readstore

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"
)

// pageResult is the result of a pageStatement.
type pageResult struct {
	rows []stateRow
	// matches is 0 if the statement has not counted.
	matches int
	facets  map[string][]Facet
	// otherVersion is the result of otherSchemaSQL, or 0.
	otherVersion   int
	hasDeadLetters bool
	// earlier is the result of pageStatement.earlier.
	earlier []string
}

// stateRow is a row with its sort key, which is a string, a time or nil.
type stateRow struct {
	State
	key any
}

// planAlone applies to the rest of a batch. Compiling a bounded statement, or starting parallel workers for it, takes
// longer than running it.
const planAlone = `SELECT set_config('plan_cache_mode', 'force_custom_plan', true), set_config('jit', 'off', true),
	set_config('max_parallel_workers_per_gather', '0', true)`

// readPage runs a statement in one round trip.
func (s *States) readPage(ctx context.Context, statement pageStatement) (result pageResult, err error) {
	var batch pgx.Batch
	if statement.needsOwnPlan {
		batch.Queue(planAlone)
	}

	batch.Queue(statement.sql(s), statement.args...).Query(result.scan)
	err = s.pool.SendBatch(ctx, &batch).Close()
	return result, s.wrapError(StoreError(ctx, "read rows", err))
}

func (r *pageResult) scan(rows pgx.Rows) error {
	var row stateRow
	var matches pgtype.Int8
	var facets []byte
	const statusColumns = 3
	columns := []any{
		&r.otherVersion, &r.hasDeadLetters, &r.earlier,
		&row.ID, &row.Tenant, (*int64)(&row.Version), (*[]byte)(&row.JSON), // pgx would parse a json.RawMessage
		&row.Created, &row.Updated, &row.key, &row.DeadLettered, &matches, &facets,
	}
	for rows.Next() {
		if isEmptyPage := rows.RawValues()[statusColumns] == nil; isEmptyPage {
			clear(columns[statusColumns:])
			return rows.Scan(columns...)
		}

		if err := rows.Scan(columns...); err != nil {
			return err
		}

		const earlierColumn = 2
		columns[earlierColumn] = nil // Only the first row has the IDs.
		row.Created = row.Created.UTC()
		row.Updated = row.Updated.UTC()
		row.OtherSchema = r.otherVersion != 0
		r.rows = append(r.rows, row)
		r.matches = max(r.matches, int(matches.Int64))
		if facets != nil {
			if err := json.Unmarshal(facets, &r.facets); err != nil {
				return err
			}
		}
	}

	return rows.Err()
}

// found returns the page that a filter has requested.
func (r *pageResult) found(filter StateFilter, queryHash uint32) Found {
	page := newPage(r.rows, countFitting(r.rows, filter.Limit), queryHash, stateRow.position)
	found := Found{
		Page:         Page[State]{Items: make([]State, len(page.Items)), Cursor: page.Cursor},
		Bounded:      r.matches > MaxExamined,
		OtherRelease: r.otherVersion != 0,
		MayBeStale:   len(r.rows) > 0 && (r.otherVersion != 0 || r.hasDeadLetters),
	}
	for i, row := range page.Items {
		found.Items[i] = row.State
	}

	if filter.hasTotal() {
		matches := max(r.matches, len(r.rows))
		found.Total = min(matches, MaxTotal)
		found.More = matches > MaxTotal
	}

	if filter.hasFacets() {
		found.Facets = map[string][]Facet{}
		for _, field := range filter.Facets {
			found.Facets[field.Name] = append([]Facet{}, r.facets[field.Name]...)
		}
	}

	return found
}

// position returns the key and the ID for a cursor.
func (r stateRow) position() (key, id string) {
	if at, isTime := r.key.(time.Time); isTime {
		return at.UTC().Format(time.RFC3339Nano), r.ID
	}

	key, _ = r.key.(string)
	return key, r.ID
}

// countFitting returns how many rows fit on a page, given the limit and PageBytes. The rows beyond PageBytes have no
// JSON.
func countFitting(rows []stateRow, limit int) int {
	if i := slices.IndexFunc(rows, func(r stateRow) bool { return r.JSON == nil }); i >= 0 {
		return min(i, limit)
	}

	return limit
}
