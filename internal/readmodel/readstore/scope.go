package readstore

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
)

// IsRestricted reports whether the filter has a scope that does not contain all rows.
func (f StateFilter) IsRestricted() bool { return f.Scope != nil && !f.Scope.IsAll() }

// scopeSQL returns the condition that a row is in a scope, and adds its argument to the clause.
func (s *States) scopeSQL(scope policy.Scope, clause *where) string {
	user := ""
	if scope.IsPartial() {
		user = clause.arg(scope.User) + "::text"
	}

	return scope.SQL(func(name string) string {
		relation, _ := s.list.Type.Relation(name) // a scope has only the relations of its read model
		if relation.Many {
			return listing.RelationColumn(relation) + " @> ARRAY[" + user + "]"
		}

		return listing.RelationColumn(relation) + " = " + user
	})
}

// addScope adds the condition of a scope to the clause of a list.
//
// PostgreSQL has statistics only for the most common elements of arrays. It may assume that any other user is in one of
// 200 rows, and then expects to fill a page quickly by reading the index of the sort order. For a user with few rows,
// that plan reads the whole table. So a condition on an array is put into a subquery, which has no order and no limit,
// and therefore uses the indexes of the relations.
func (s *States) addScope(clause *where, scope policy.Scope) {
	hasSeveralUsers := func(name string) bool {
		relation, _ := s.list.Type.Relation(name)
		return relation.Many
	}
	readsArray := func(term policy.Term) bool { return slices.ContainsFunc(term.In, hasSeveralUsers) }

	condition := s.scopeSQL(scope, clause)
	if isIndexed(scope) && slices.ContainsFunc(scope.Terms, readsArray) {
		condition = "id = ANY (ARRAY(SELECT id" + s.from + clause.and(condition) + "))"
	}

	clause.add(condition)
}

// isIndexed reports whether the indexes of the relations can find all rows of a scope. They cannot if a term only
// excludes rows. Most rows are in the scope then.
func isIndexed(scope policy.Scope) bool {
	return !slices.ContainsFunc(scope.Terms, func(term policy.Term) bool { return len(term.In) == 0 })
}

// StaleRow identifies a row whose relations may be out of date.
type StaleRow struct {
	ID      event.StreamID
	Version event.Version
}

// MaxStaleRows limits the result of StaleRows, because the caller has to load the state of each of these streams.
const MaxStaleRows = 1000

// StaleRows returns the rows that match a filter on any page, and whose relations may be out of date: the rows of
// dead-lettered streams, and all rows while the list is rebuilt for another version of the aggregate type. If there are
// more than MaxStaleRows, the error wraps event.ErrUnavailable.
func (s *States) StaleRows(ctx context.Context, filter StateFilter) ([]StaleRow, error) {
	tenant, err := s.list.Type.Tenant(ctx)
	if err != nil {
		return nil, err
	}

	clause, _ := s.conditions(tenant, filter)
	isRebuilding := "EXISTS (" + s.otherSchema + ")"

	// PostgreSQL evaluates the first condition only once. Usually it is false, and no row is read.
	clause.add("(" + isRebuilding + " OR " + s.hasDeadLetters + ")")
	clause.add("(" + isRebuilding + " OR " + s.deadLettered + ")")
	sql := fmt.Sprintf("SELECT id, version%s%s LIMIT %d", s.from, clause, MaxStaleRows+1)
	rows, _ := s.pool.Query(ctx, sql, clause.args...) // CollectRows returns its error
	stale, err := pgx.CollectRows(rows, pgx.RowToStructByPos[StaleRow])
	if err != nil {
		return nil, s.wrapError(StoreError(ctx, "look for stale rows", err))
	}

	if len(stale) > MaxStaleRows {
		return nil, s.wrapError(fmt.Errorf("%w: the relations of more than %d rows cannot be verified until the list "+
			"is rebuilt", event.ErrUnavailable, MaxStaleRows))
	}

	return stale, nil
}
