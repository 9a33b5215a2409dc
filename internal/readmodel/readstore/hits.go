package readstore

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// This file contains the methods for searches that use a search index. The index finds the IDs of the streams, and
// PostgreSQL supplies their rows.

// Source returns the definition of the list and its database.
func (s *States) Source() (*listing.List, pg.DB) { return s.list, s.pool }

// Hit is a stream that a search index has found. Key is the index's sort key for the stream.
type Hit struct{ ID, Key string }

// searchHash returns the fingerprint for the cursors of a search index. It differs from the fingerprint that List uses,
// so a cursor shows which store has served the first page.
func (s *States) searchHash(tenant string, filter StateFilter) uint32 {
	_, parts := s.conditions(tenant, filter)
	return fingerprint(append(parts, filter.Sort, "index")...)
}

// ParseIndexCursor validates the sort order of a filter, and returns the Key of the last hit of the previous page,
// which filter.Cursor contains. fromIndex reports whether States.Rows has created the cursor, for the same filter.
func (s *States) ParseIndexCursor(tenant string, filter StateFilter) (key string, fromIndex bool, err error) {
	if filter.Sort != "" {
		if _, err := parseSort(filter.Sort, s.sortKeys); err != nil {
			return "", false, err
		}
	}

	// A cursor that does not match is no error here, because it may come from a page that PostgreSQL has served.
	after, cursorErr := parseCursor(filter.Cursor, s.searchHash(tenant, filter), sortKey{cast: "text"})
	return after.Key, cursorErr == nil, nil
}

// Rows returns a page with the rows of the hits. To indicate that another page follows, pass more hits than
// filter.Limit. The filter must not be restricted to a scope. Rows that no longer meet the filter's conditions are left
// out, and isOutdated is then true.
func (s *States) Rows(
	ctx context.Context, tenant string, filter StateFilter, hits []Hit,
) (result Page[State], isOutdated bool, err error) {
	ids := make([]string, min(len(hits), filter.Limit))
	for i := range ids {
		ids[i] = hits[i].ID
	}

	// IS TRUE keeps PostgreSQL from reading the indexes of the conditions.
	clause, _ := s.conditions(tenant, filter)
	clauses := fmt.Sprintf(`WHERE id = ANY(%[1]s) AND tenant = %[2]s AND (%[3]s) IS TRUE
		ORDER BY array_position(%[1]s, id)`, clause.arg(ids), clause.arg(tenant), strings.Join(clause.conditions, " AND "))
	read, err := s.readPage(ctx, pageStatement{rows: selectRows(sortKey{}) + s.from + clauses, args: clause.args})
	if err != nil {
		return result, false, err
	}

	rows := read.rows
	isOutdated = len(rows) < len(ids)

	// If the rows exceed PageBytes, end the page early. The next page then starts after the last row that fits.
	if n := countFitting(rows, len(rows)); n < len(rows) {
		rows = rows[:n]
		lastHit := slices.Index(ids, rows[n-1].ID)
		ids = ids[:lastHit+1]
	}

	if len(ids) < len(hits) {
		last := hits[len(ids)-1]
		result.Cursor = cursor{Query: s.searchHash(tenant, filter), Key: last.Key, ID: last.ID}.String()
	}

	for _, row := range rows {
		result.Items = append(result.Items, row.State)
	}

	return result, isOutdated, s.highlight(ctx, result.Items, filter.Words)
}
