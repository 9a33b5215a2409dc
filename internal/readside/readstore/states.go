package readstore

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgerror"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgschema"
	"github.com/cqrsflow/cqrsflow/internal/readside/fulltext"
	"github.com/cqrsflow/cqrsflow/internal/readside/listing"
	"github.com/cqrsflow/cqrsflow/query"
)

// State is a row of the read model that lists the streams of an aggregate type.
type State struct {
	ID, Tenant string
	Version    event.Version
	// JSON is the state as the type's codec renders it, except for the order of its fields.
	JSON json.RawMessage
	// Created and Updated are when the first and the latest event were recorded, in UTC.
	Created, Updated time.Time
	// DeadLettered reports whether the stream is parked, so that the row is stale.
	DeadLettered bool
	// OtherSchema reports whether the row was written for another version of the aggregate type, as during a rebuild.
	OtherSchema bool
	// Highlights are the passages in which words were found: see listing.Collection.Highlights.
	Highlights map[string][]string
}

// StateFilter selects streams. The zero value selects all, sorted by ID.
type StateFilter struct {
	// AllTenants selects the rows of all tenants, instead of those of the one in the context. It is never for a caller.
	AllTenants bool
	// Owner selects the rows of one owner; empty for all.
	Owner string
	// Words must all be found in the ID or in a text of the state.
	Words []fulltext.Word
	// After are the positions for which the caller has waited with Searched. Only an index that shows them is asked for
	// Words.
	After []event.Position
	// Where has conditions that must all hold.
	Where []Condition
	// Sort is id, createdAt, updatedAt or a field of the list, with a leading "-" for descending. If it is empty, the
	// best matches of Words come first; without words, it is id.
	Sort string
	// Count counts all streams that match, and Facets the values of fields, for the first page.
	Count  bool
	Facets []listing.Field
	// Limit is the maximum number of rows to return; large ones are fewer (PageBytes). It must be positive.
	Limit int
	// Cursor is that of the previous page, with the same filters and order; empty for the first page.
	Cursor string
}

// Found is a page of streams. Total and Facets are those of all pages.
type Found struct {
	Page[State]
	// Total is the number of streams that match, up to MaxTotal. More reports that there are more.
	Total int
	More  bool
	// Facets has the most frequent values of each field in StateFilter.Facets, by the field's name. If PostgreSQL
	// counts them, it counts those of MaxCounted streams.
	Facets map[string][]Facet
}

// Facet is a value and the number of streams that have it.
type Facet = query.Facet

const (
	// MaxTotal is up to where matches are counted.
	MaxTotal = 1000
	// MaxCounted limits the streams whose facets PostgreSQL counts, so that a list of millions does not read all of
	// them.
	MaxCounted = 100_000
	// MaxFacet is the maximum number of values of a facet.
	MaxFacet = 10
)

// States reads the read model of a list. It is safe for concurrent use.
type States struct {
	pool   pgschema.DB
	of     *listing.List
	from   string
	keys   map[string]sortKey
	parked string
	// otherSchema is otherSchemaSQL for this list.
	otherSchema string
	// rebuilding reports whether the last result of otherSchema had a version.
	rebuilding atomic.Bool
}

// NewStates returns a States that reads through the pool.
func NewStates(pool pgschema.DB, l *listing.List) *States {
	s := &States{
		pool: pool,
		of:   l,
		from: " FROM " + pgx.Identifier{pool.Views(), l.AllRowsView()}.Sanitize() + " AS listed ",
		keys: map[string]sortKey{
			"id":              {column: "id"},
			listing.CreatedAt: {"created_at", "timestamptz"},
			listing.UpdatedAt: {"updated_at", "timestamptz"},
		},
		// names are checked when they are registered
		parked: fmt.Sprintf(DeadLetteredSQL, "'"+l.Name()+"'", keyOf(l.Type), "'"+l.Type.Log()+"'"),
	}
	s.otherSchema = fmt.Sprintf(otherSchemaSQL, l.Name(), l.SchemaVersion())
	for _, f := range l.Fields {
		if !f.Repeated {
			column, cast := f.SQL()
			s.keys[f.Name] = sortKey{column, cast}
		}
	}

	return s
}

// keyOf returns the event.StreamKey of a row, in SQL.
func keyOf(t *aggregates.Type) string {
	before := string(t.At(event.NoTenantKey, "").Key()) // such as "*/student/"
	if t.Tenanted {
		return "listed.tenant || '" + before[len(event.NoTenantKey):] + "' || listed.id"
	}

	return "'" + before + "' || listed.id"
}

// Progress reports how far a read model is.
type Progress interface {
	// Wait waits until the positions are applied, and returns the positions that the read model has reached. At the
	// deadline it returns query.ErrBehind.
	Wait(ctx context.Context, after []event.Position) ([]event.Position, error)
}

// Model returns the read model to wait for. It is the same for searches.
func (s *States) Model(bool) Model {
	return Model{Name: s.of.Name(), Aggregates: []string{s.of.Type.Log()}, Tenanted: s.of.Type.Tenanted}
}

// Searched returns how far the list is for searches.
func (s *States) Searched(w *Waiter) Progress { return w.Of(s.Model(true)) }

// Sorts returns the names that List can sort by.
func (s *States) Sorts() []string { return slices.Sorted(maps.Keys(s.keys)) }

// Get returns a stream's row, or event.ErrNotFound. If owner is not empty, it finds only that owner's streams.
func (s *States) Get(ctx context.Context, id event.StreamID, owner string) (State, error) {
	tenant, err := s.of.Type.Tenant(ctx)
	if err != nil {
		return State{}, err
	}

	rows, err := s.read(ctx, sortKey{}, `WHERE id = $1 AND ($2 = '' OR owner = $2) AND tenant = $3`,
		string(id), owner, tenant)
	switch {
	case err != nil:
		return State{}, fmt.Errorf("%s/%s: %w", s.of.Type.Name, id, err)
	case len(rows) == 0:
		return State{}, fmt.Errorf("%s/%s: %w", s.of.Type.Name, id, event.ErrNotFound)
	}

	return rows[0].State, nil
}

// List returns a page of streams. An unknown sort order is a *BadSortError, a cursor from another query ErrBadCursor.
func (s *States) List(ctx context.Context, f StateFilter) (Found, error) {
	tenant, err := s.of.Type.Tenant(ctx)
	id := "id"
	across := f.AllTenants && s.of.Type.Tenanted
	if across {
		id = "tenant || '/' || id"
	} else if err != nil {
		return Found{}, err
	}

	w, parts := s.conditions(tenant, f)
	by := order{key: sortKey{column: "id"}}
	hash := fingerprint(append(parts, f.Sort)...)
	if f.Sort != "" || len(f.Words) == 0 {
		if by, err = parseSort(cmp.Or(f.Sort, "id"), s.keys); err != nil {
			return Found{}, err
		}
	}

	if s.rebuilding.Load() { // a changed field has no index yet, so it is rejected before the whole table is read
		if err := s.CheckFields(ctx, f); err != nil {
			return Found{}, err
		}
	}

	var out Found
	if f.Cursor == "" && (f.Count || len(f.Facets) > 0) {
		if err := s.count(ctx, f, w, &out); err != nil {
			return out, s.explain(ctx, f, err)
		}
	}

	if text := listing.Query(f.Words); text != "" && f.Sort == "" {
		by = order{
			key: sortKey{
				column: "ts_rank('{0.1, 0.2, 0.4, 1}', words, " + w.arg(text) + "::text::tsquery)",
				cast:   "real",
			},
			desc: true,
		}
	}

	if f.Cursor != "" {
		c, err := parseCursor(f.Cursor, hash, by.key)
		if err != nil {
			return Found{}, err
		}

		by.after(c, id, w)
	}

	rest := fmt.Sprintf("%s ORDER BY %s LIMIT %s", w, by.by(id), w.arg(f.Limit+1))
	rows, err := s.readChecked(ctx, f, by.key, rest, w.args)
	if err != nil {
		return Found{}, err
	}

	keyed := page(rows, fitting(rows, f.Limit), hash, func(r stateRow) (string, string) {
		if across {
			return r.key, r.Tenant + "/" + r.ID
		}

		return r.key, r.ID
	})
	out.Items = make([]State, len(keyed.Items))
	out.Cursor = keyed.Cursor
	for i, r := range keyed.Items {
		out.Items[i] = r.State
	}

	return out, s.highlight(ctx, out.Items, f.Words)
}

func (s *States) highlight(ctx context.Context, rows []State, asked []fulltext.Word) error {
	if len(asked) == 0 {
		return nil
	}

	for i, r := range rows {
		if err := ctx.Err(); err != nil {
			return s.failed(err)
		}

		rows[i].Highlights = s.of.Highlights(event.StreamID(r.ID), r.JSON, asked)
	}

	return nil
}

// conditions returns the conditions of a filter, and what identifies them in a cursor.
func (s *States) conditions(tenant string, f StateFilter) (*where, []any) {
	w, parts := &where{}, []any{s.of.Name(), f.Owner}
	if s.of.Type.Tenanted && !f.AllTenants {
		parts = append(parts, tenant)
		w.add("tenant = ?", tenant)
	}

	if f.Owner != "" {
		w.add("owner = ?", f.Owner)
	}

	if len(f.Words) > 0 {
		text := listing.Query(f.Words)
		parts = append(parts, text)
		w.add("words @@ ?::text::tsquery", text)
	}

	for _, c := range f.Where {
		parts = append(append(parts, c.Field.Name, c.Compare, len(c.Values)), c.Values...)
		if c.All || c.Negated { // only then, so that the cursors of other queries stay the same
			parts = append(parts, c.All, c.Negated)
		}

		c.add(w)
	}

	return w, parts
}

// count counts the streams that match, and the values of the facets.
func (s *States) count(ctx context.Context, f StateFilter, w *where, out *Found) error {
	var q pgx.Batch
	for _, field := range f.Facets {
		ties := `value COLLATE "C"` // as in a search index
		if field.Kind == listing.Integer {
			ties = "value::numeric"
		}

		q.Queue(fmt.Sprintf("SELECT value, count(*) FROM %s WHERE length(value) BETWEEN 1 AND %s GROUP BY 1 ORDER "+
			"BY 2 DESC, %s LIMIT %d",
			values(field, fmt.Sprintf("%s%s LIMIT %d", s.from, w, MaxCounted)), listing.PrefixLength, ties, MaxFacet),
			w.args...).Query(func(rows pgx.Rows) error {
			counts, err := pgx.CollectRows(rows, pgx.RowToStructByPos[Facet])
			if out.Facets == nil {
				out.Facets = map[string][]Facet{}
			}

			out.Facets[field.Name] = counts
			return err
		})
	}

	// To start workers takes longer than to count.
	q.Queue("SELECT set_config('max_parallel_workers_per_gather', '0', true)")
	q.Queue(fmt.Sprintf("SELECT count(*) FROM (SELECT%s%s LIMIT %d) AS found", s.from, w, MaxTotal+1), w.args...).
		QueryRow(func(row pgx.Row) error {
			err := row.Scan(&out.Total)
			out.More = out.Total > MaxTotal
			out.Total = min(out.Total, MaxTotal)
			return err
		})
	return s.failed(StoreError(ctx, "count rows", s.pool.SendBatch(ctx, &q).Close()))
}

// values returns a table with the column value, which has each value of a field once for each row that has it. from
// selects the rows.
func values(f listing.Field, from string) string {
	if f.Repeated {
		elements := f.Elements()
		if f.Kind == listing.Enum {
			elements += " - '" + listing.Unspecified + "'"
		}

		return "(SELECT " + elements + " AS elements" + from +
			") AS found, LATERAL (SELECT DISTINCT jsonb_array_elements_text(elements) AS value) AS one"
	}

	value, _ := f.SQL()
	if f.Kind == listing.Text || f.Kind == listing.Enum {
		value = f.UntruncatedSQL()
	}

	return "(SELECT (" + value + ")::text AS value" + from + ") AS found"
}

// failed wraps an error of a list.
func (s *States) failed(err error) error {
	if pgerror.Code(err) == undefinedColumn {
		err = fmt.Errorf("%w: the read model is being rebuilt: %w", event.ErrUnavailable, err)
	}
	if err != nil {
		err = fmt.Errorf("list %s: %w", s.of.Type.Plural, err)
	}

	return err
}

// stateRow is a row with the text form of what it is sorted by.
type stateRow struct {
	State
	key string
}

// fitting returns how many of the rows that read has returned belong on a page of at most limit.
func fitting(rows []stateRow, limit int) int {
	if i := slices.IndexFunc(rows, func(r stateRow) bool { return r.JSON == nil }); i >= 0 {
		return min(i, limit)
	}

	return limit
}

// read returns rows. Those beyond PageBytes have no JSON: the server does not even read their states.
func (s *States) read(ctx context.Context, by sortKey, rest string, args ...any) ([]stateRow, error) {
	rows, _ := s.pool.Query(ctx, s.rowsSQL(by, rest), args...) // collectStates returns its error
	out, err := collectStates(rows, by)
	return out, StoreError(ctx, "read rows", err)
}

// rowsSQL returns the statement of read. rest has its conditions, order and limit.
func (s *States) rowsSQL(by sortKey, rest string) string {
	key := "''"
	if by.cast != "" && by.cast != "timestamptz" {
		key = "(" + by.column + ")::text"
	}

	return `SELECT id, tenant, version, CASE WHEN sum(bytes) OVER so_far <= ` + strconv.Itoa(PageBytes) +
		` OR count(*) OVER so_far = 1 THEN state END, created_at, updated_at, key, parked,
			EXISTS (` + s.otherSchema + `)
		FROM (SELECT id, tenant, version, state, bytes, created_at, updated_at, ` + key + " AS key, " + s.parked +
		" AS parked" + s.from + rest + `) AS found
		WINDOW so_far AS (ROWS UNBOUNDED PRECEDING)`
}

// collectStates reads the result of rowsSQL.
func collectStates(rows pgx.Rows, by sortKey) ([]stateRow, error) {
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (stateRow, error) {
		var r stateRow
		err := row.Scan(&r.ID, &r.Tenant, &r.Version, &r.JSON, &r.Created, &r.Updated, &r.key, &r.DeadLettered,
			&r.OtherSchema)
		r.Created, r.Updated = r.Created.UTC(), r.Updated.UTC()
		switch by.column {
		case "created_at":
			r.key = r.Created.Format(time.RFC3339Nano)
		case "updated_at":
			r.key = r.Updated.Format(time.RFC3339Nano)
		}

		return r, err
	})
}
