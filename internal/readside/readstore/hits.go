package readstore

import (
	"context"
	"slices"

	"github.com/cqrsflow/cqrsflow/internal/postgres/pgschema"
	"github.com/cqrsflow/cqrsflow/internal/readside/listing"
)

// This file has what a search index needs to find streams in PostgreSQL's place.

// Source returns the list's collection and its database.
func (s *States) Source() (*listing.List, pgschema.DB) { return s.of, s.pool }

// Hit is a stream that an index has found, and the index's own key for the stream's place in the order.
type Hit struct{ ID, Key string }

func (s *States) searchHash(tenant string, f StateFilter) uint32 {
	_, parts := s.conditions(tenant, f)
	return fingerprint(append(parts, f.Sort, "index")...)
}

// ParseIndexCursor checks the order of a filter, and returns the Key of the last hit before its cursor. ours is false
// if the cursor is not one of Rows for this filter.
func (s *States) ParseIndexCursor(tenant string, f StateFilter) (key string, ours bool, err error) {
	if f.Sort != "" {
		_, err = parseSort(f.Sort, s.keys)
	}

	c, bad := parseCursor(f.Cursor, s.searchHash(tenant, f), sortKey{cast: "text"})
	return c.Key, bad == nil, err
}

// Rows returns the page with the rows of hits, of which there are more than the filter's Limit if another page follows.
func (s *States) Rows(ctx context.Context, tenant string, f StateFilter, hits []Hit) (out Page[State], err error) {
	ids := make([]string, min(len(hits), f.Limit))
	for i := range ids {
		ids[i] = hits[i].ID
	}

	// The row may have another owner since it was indexed.
	rows, err := s.read(ctx, sortKey{},
		`WHERE id = ANY($1) AND ($2 = '' OR owner = $2) AND tenant = $3 ORDER BY array_position($1, id)`,
		ids, f.Owner, tenant)
	if err != nil {
		return out, s.failed(err)
	}

	if n := fitting(rows, len(rows)); n < len(rows) {
		rows, ids = rows[:n], ids[:slices.Index(ids, rows[n-1].ID)+1]
	}

	if len(ids) < len(hits) {
		last := hits[len(ids)-1]
		out.Cursor = cursor{Query: s.searchHash(tenant, f), Key: last.Key, ID: last.ID}.String()
	}

	for _, r := range rows {
		out.Items = append(out.Items, r.State)
	}

	return out, s.highlight(ctx, out.Items, f.Words)
}
