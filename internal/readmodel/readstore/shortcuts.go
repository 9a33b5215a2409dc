package readstore

import (
	"context"
	"fmt"
	"hash/maphash"
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// shortcuts are simpler statements for the usual reads. For a few rows, PostgreSQL needs about as long to set up the
// subqueries of a complete statement as to read the rows, even if it never runs these subqueries.
//
// The result of a shortcut shows whether it is sufficient. If not, it is discarded, and the complete statement runs. So
// each result comes from one statement. The hints only avoid attempts that would probably be in vain.
type shortcuts struct {
	// isUnusual is the condition that the list has dead letters or another schema version.
	isUnusual string
	selectRow string
	// skipsRow is the hint for single rows, and skipsPage has those for pages, by the hash of their statement.
	skipsRow  atomic.Bool
	skipsPage [1024]atomic.Bool
	seed      maphash.Seed
}

func (s *States) prepareShortcuts() {
	s.shortcuts.isUnusual = fmt.Sprintf("schema_version <> %d OR %s", s.list.SchemaVersion(), s.hasDeadLetters)
	s.shortcuts.selectRow = "SELECT version, state, created_at, updated_at, " + s.shortcuts.isUnusual + s.from
	s.shortcuts.seed = maphash.MakeSeed()
}

// hasOtherColumns reports whether a shortcut has failed because the view belongs to another release.
func hasOtherColumns(err error) bool { return err != nil && pg.SQLState(err) == undefinedColumn }

// readRow reads the row that a clause selects, except for its ID and its tenant.
func (s *States) readRow(ctx context.Context, clause *where, row *State) error {
	var isUnusual bool
	columns := []any{(*int64)(&row.Version), (*[]byte)(&row.JSON), &row.Created, &row.Updated, &isUnusual}
	if !s.shortcuts.skipsRow.Load() {
		err := s.pool.Pool.QueryRow(ctx, s.shortcuts.selectRow+clause.String(), clause.args...).Scan(columns...)
		if !isUnusual && !hasOtherColumns(err) {
			return err
		}
	}

	sql := fmt.Sprintf("SELECT version, state, created_at, updated_at, %s, %s, EXISTS (%s)%s%s",
		s.hasDeadLetters, s.deadLettered, s.otherSchema, s.from, clause)
	err := s.pool.Pool.QueryRow(ctx, sql, clause.args...).Scan(append(columns, &row.DeadLettered, &row.OtherSchema)...)
	s.shortcuts.skipsRow.Store(isUnusual || row.OtherSchema)
	return err
}

// readRequested reads a page.
func (s *States) readRequested(ctx context.Context, r *pageRequest) (pageResult, error) {
	if r.needsOwnPlan() {
		return s.readPage(ctx, s.statementFor(r))
	}

	sql := s.rowsSQL("SELECT id, version, CASE WHEN bytes <= "+strconv.Itoa(r.maxRowBytes())+" AND NOT ("+
		s.shortcuts.isUnusual+") THEN state END, created_at, updated_at, "+r.order.key.selected()+" AS key", r)
	skips := &s.shortcuts.skipsPage[maphash.String(s.shortcuts.seed, sql)%uint64(len(s.shortcuts.skipsPage))]
	if !skips.Load() {
		rows, err := s.readShortcut(ctx, sql, r)
		if err != nil && !hasOtherColumns(err) {
			return pageResult{}, s.wrapError(StoreError(ctx, "read rows", err))
		}
		if r.isAnsweredBy(rows) {
			return pageResult{rows: rows}, nil
		}
	}

	result, err := s.readPage(ctx, s.statementFor(r))
	skips.Store(result.hasDeadLetters || result.otherVersion != 0 || !r.isAnsweredBy(result.rows))
	return result, err
}

// maxRowBytes is the size up to which all rows fit into PageBytes.
func (r *pageRequest) maxRowBytes() int { return PageBytes / (r.Limit + 1) }

// isAnsweredBy reports whether rows are sufficient as the result of a shortcut. An empty page is not, because it does
// not show whether the list is unusual.
func (r *pageRequest) isAnsweredBy(rows []stateRow) bool {
	needsCount := r.hasTotal() && len(rows) > r.Limit
	lacksState := func(row stateRow) bool { return row.JSON == nil || len(row.JSON) > r.maxRowBytes() }
	return len(rows) > 0 && !needsCount && !slices.ContainsFunc(rows, lacksState)
}

func (s *States) readShortcut(ctx context.Context, sql string, r *pageRequest) ([]stateRow, error) {
	const usualRows = 16
	all := make([]stateRow, 0, usualRows)
	row := stateRow{State: State{Tenant: r.tenant}}
	columns := []any{&row.ID, (*int64)(&row.Version), (*[]byte)(&row.JSON), &row.Created, &row.Updated, &row.key}
	rows, _ := s.pool.Pool.Query(ctx, sql, r.clause.args...) // ForEachRow returns its error
	_, err := pgx.ForEachRow(rows, columns, func() error {
		row.Created = row.Created.UTC()
		row.Updated = row.Updated.UTC()
		all = append(all, row)
		return nil
	})
	return all, err
}
