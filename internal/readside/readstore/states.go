package readstore

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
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
	"github.com/cqrsflow/cqrsflow/internal/security/policy"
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
	// DeadLettered reports whether the stream is dead-lettered, so that the row is stale.
	DeadLettered bool
	// OtherSchema reports whether the row was written for another schema version of the list, as during a rebuild.
	OtherSchema bool
	// Highlights are the passages that contain the searched words. See listing.List.Highlights.
	Highlights map[string][]string
}

// StateFilter selects streams. The zero value selects all, sorted by ID.
type StateFilter struct {
	// Scope selects the rows that a caller may see; nil for all.
	Scope *policy.Scope
	// Except contains the IDs of streams to leave out.
	Except []string
	// Words must all be found in the ID or in a text of the state.
	Words []fulltext.Word
	// After are the positions for which the caller has waited with SearchProgress. A search index is used for Words
	// only if it includes these positions.
	After []event.Position
	// Where contains conditions that must all hold.
	Where []Condition
	// Sort is id, createdAt, updatedAt or a field of the list, with a leading "-" for descending order. If Sort is
	// empty, the best matches of Words come first, and without Words the rows are sorted by ID.
	Sort string
	// Count requests the number of matching streams, and Facets requests the most frequent values of fields. Both apply
	// only to the first page.
	Count  bool
	Facets []listing.Field
	// Limit is the maximum number of rows to return. It must be positive. A page of large rows ends earlier (see
	// PageBytes).
	Limit int
	// Cursor comes from the previous page, which must have the same filters and order. It is empty for the first page.
	Cursor string
}

// Found is a page of streams. Total and Facets cover all pages.
type Found struct {
	Page[State]
	// Total is the number of streams that match, up to MaxTotal. More reports whether more than MaxTotal streams match.
	Total int
	More  bool
	// Facets contains the most frequent values of each field in StateFilter.Facets, keyed by field name. PostgreSQL
	// counts the values of at most MaxCounted streams.
	Facets map[string][]Facet
	// MayBeStale reports whether the list has dead letters or is being rebuilt, so that States.StaleRows may find rows.
	// It is false if the page is empty.
	MayBeStale bool
}

// Facet is a value and the number of streams that have it.
type Facet = query.Facet

const (
	// MaxTotal is the number of matches at which counting stops.
	MaxTotal = 1000
	// MaxCounted limits the streams whose facets PostgreSQL counts, so that a request does not read millions of rows.
	MaxCounted = 100_000
	// MaxFacet is the maximum number of values of a facet.
	MaxFacet = 10
)

// States reads the read model of a list. It is safe for concurrent use.
type States struct {
	pool pgschema.DB
	list *listing.List
	// from is the FROM clause for the rows of all tenants.
	from     string
	sortKeys map[string]sortKey
	// deadLettered is the condition DeadLetteredSQL, with the arguments for a row of this list filled in.
	deadLettered string
	// hasDeadLetters is the condition that any stream of this list is dead-lettered.
	hasDeadLetters string
	// otherSchema is otherSchemaSQL for this list.
	otherSchema string
	// selectRow is the statement of Get, without its WHERE clause. It needs much less CPU time than that of a page.
	selectRow string
	// rebuilding reports whether the active version had another schema version when it was last checked.
	rebuilding atomic.Bool
}

// NewStates returns a States that reads through the pool.
func NewStates(pool pgschema.DB, definition *listing.List) *States {
	s := &States{
		pool: pool,
		list: definition,
		from: " FROM " + pgx.Identifier{pool.Views(), definition.AllRowsView()}.Sanitize() + " AS listed ",
		sortKeys: map[string]sortKey{
			"id":              {column: "id"},
			listing.CreatedAt: {"created_at", "timestamptz"},
			listing.UpdatedAt: {"updated_at", "timestamptz"},
		},
		// The names need no escaping, because they were validated when they were registered.
		deadLettered: fmt.Sprintf(DeadLetteredSQL, "'"+definition.Name()+"'",
			streamKeySQL(definition.Type), "'"+definition.Type.Log()+"'"),
		hasDeadLetters: "EXISTS (SELECT FROM {meta}.dead_letters WHERE consumer = '" + definition.Name() + "')",
	}
	s.otherSchema = fmt.Sprintf(otherSchemaSQL, definition.Name(), definition.SchemaVersion())
	s.selectRow = pool.SQL(fmt.Sprintf("SELECT version, state, created_at, updated_at, %s, EXISTS (%s)%s",
		s.deadLettered, s.otherSchema, s.from))
	for _, field := range definition.Fields {
		if !field.Repeated {
			column, cast := field.SQL()
			s.sortKeys[field.Name] = sortKey{column, cast}
		}
	}

	return s
}

// streamKeySQL returns the event.StreamKey of a row, in SQL.
func streamKeySQL(typ *aggregates.Type) string {
	const anyTenant = "*"
	prefix := string(typ.At(anyTenant, "").Key()) // such as "*/student/"
	if typ.Tenanted {
		return "listed.tenant || '" + prefix[len(anyTenant):] + "' || listed.id"
	}

	return "'" + prefix + "' || listed.id"
}

// Progress reports which positions a read model has applied.
type Progress interface {
	// Wait waits until the positions are applied, and returns the positions that the read model has reached. At the
	// deadline it returns query.ErrBehind.
	Wait(ctx context.Context, after []event.Position) ([]event.Position, error)
}

// Model returns the read model that a query must wait for.
func (s *States) Model() Model {
	return Model{Name: s.list.Name(), Aggregates: []string{s.list.Type.Log()}, Tenanted: s.list.Type.Tenanted}
}

// SearchModel returns the read model that a full-text search must wait for. Without a search index, it equals Model.
func (s *States) SearchModel() Model { return s.Model() }

// SearchProgress returns the progress of the read model that serves searches.
func (s *States) SearchProgress(w *Waiter) Progress { return w.Of(s.SearchModel()) }

// Sorts returns the names that List can sort by.
func (s *States) Sorts() []string { return slices.Sorted(maps.Keys(s.sortKeys)) }

// Get returns a stream's row, or event.ErrNotFound. It finds only the rows in the scope.
func (s *States) Get(ctx context.Context, id event.StreamID, scope policy.Scope) (State, error) {
	tenant, err := s.list.Type.Tenant(ctx)
	if err != nil {
		return State{}, err
	}

	var clause where
	clause.add("id = ? AND tenant = ?", string(id), tenant)
	clause.add(s.scopeSQL(scope, &clause))
	row := State{ID: string(id), Tenant: tenant}
	err = s.pool.QueryRow(ctx, s.selectRow+clause.String(), clause.args...).
		Scan(&row.Version, (*[]byte)(&row.JSON), &row.Created, &row.Updated, &row.DeadLettered, &row.OtherSchema)
	if errors.Is(err, pgx.ErrNoRows) {
		return State{}, fmt.Errorf("%s/%s: %w", s.list.Type.Name, id, event.ErrNotFound)
	}
	if err != nil {
		return State{}, fmt.Errorf("%s/%s: %w", s.list.Type.Name, id, s.wrapError(StoreError(ctx, "read a row", err)))
	}

	row.Created = row.Created.UTC()
	row.Updated = row.Updated.UTC()
	return row, nil
}

// Tenants returns the tenants that have rows, sorted. It reads all rows.
func (s *States) Tenants(ctx context.Context) ([]string, error) {
	rows, _ := s.pool.Query(ctx, "SELECT DISTINCT tenant"+s.from+"ORDER BY tenant")
	tenants, err := pgx.CollectRows(rows, pgx.RowTo[string])
	return tenants, StoreError(ctx, "tenants of "+s.list.Name(), err)
}

// List returns a page of streams. The error is a *BadSortError for an unknown sort order, and ErrBadCursor for a cursor
// from another query.
func (s *States) List(ctx context.Context, filter StateFilter) (Found, error) {
	tenant, err := s.list.Type.Tenant(ctx)
	if err != nil {
		return Found{}, err
	}

	clause, hashParts := s.conditions(tenant, filter)
	queryHash := fingerprint(append(hashParts, filter.Sort)...)
	sortOrder := order{key: sortKey{column: "id"}}
	if filter.Sort != "" || len(filter.Words) == 0 {
		sortOrder, err = parseSort(cmp.Or(filter.Sort, "id"), s.sortKeys)
		if err != nil {
			return Found{}, err
		}
	}

	// During a rebuild, a changed field has no index yet. Reject the field before a query reads the whole table.
	if s.rebuilding.Load() {
		if err := s.CheckFields(ctx, filter); err != nil {
			return Found{}, err
		}
	}

	var found Found
	var counts []*pgx.QueuedQuery
	if filter.Cursor == "" && (filter.Count || len(filter.Facets) > 0) {
		counts = s.countStatements(filter, clause, &found)
	}

	if tsquery := listing.Query(filter.Words); tsquery != "" && filter.Sort == "" {
		// The array contains the weights of the four ranks of search fields, from the last rank to the first.
		relevance := "ts_rank('{0.1, 0.2, 0.4, 1}', words, " + clause.arg(tsquery) + "::text::tsquery)"
		sortOrder = order{key: sortKey{column: relevance, cast: "real"}, desc: true}
	}

	if filter.Cursor != "" {
		after, err := parseCursor(filter.Cursor, queryHash, sortOrder.key)
		if err != nil {
			return Found{}, err
		}

		sortOrder.addAfterCursor(after, "id", clause)
	}

	limit := clause.arg(filter.Limit + 1)
	clauses := fmt.Sprintf("%s ORDER BY %s LIMIT %s", clause, sortOrder.orderBy("id"), limit)
	rows, err := s.readChecked(ctx, filter, sortOrder.key, clauses, clause.args, counts)
	if err != nil {
		return Found{}, err
	}

	rowPage := newPage(rows, countFitting(rows, filter.Limit), queryHash, func(row stateRow) (string, string) {
		return row.key, row.ID
	})
	found.Cursor = rowPage.Cursor
	found.Items = make([]State, len(rowPage.Items))
	for i, row := range rowPage.Items {
		found.Items[i] = row.State
		found.MayBeStale = row.OtherSchema || row.listHasDeadLetters
	}

	err = s.highlight(ctx, found.Items, filter.Words)
	return found, err
}

// highlight sets the Highlights of the rows.
func (s *States) highlight(ctx context.Context, rows []State, words []fulltext.Word) error {
	if len(words) == 0 {
		return nil
	}

	for i, row := range rows {
		if err := ctx.Err(); err != nil {
			return s.wrapError(err)
		}

		rows[i].Highlights = s.list.Highlights(event.StreamID(row.ID), row.JSON, words)
	}

	return nil
}

// conditions returns the conditions of a filter, and the values from which the fingerprint of a cursor is computed.
func (s *States) conditions(tenant string, filter StateFilter) (*where, []any) {
	clause := &where{}
	parts := []any{s.list.Name()}
	if s.list.Type.Tenanted {
		parts = append(parts, tenant)
		clause.add("tenant = ?", tenant)
	}

	if filter.IsRestricted() {
		parts = append(parts, filter.Scope.User)
		s.addScope(clause, *filter.Scope)
	}

	if len(filter.Except) > 0 {
		clause.add("id <> ALL (?)", filter.Except)
	}

	if len(filter.Words) > 0 {
		text := listing.Query(filter.Words)
		parts = append(parts, text)
		matches := "words @@ ?::text::tsquery"
		if filter.IsRestricted() && isIndexed(*filter.Scope) {
			// IS TRUE keeps PostgreSQL from reading the index of the words. For a common word, that takes much longer
			// than testing the rows of one user.
			matches = "(" + matches + ") IS TRUE"
		}

		clause.add(matches, text)
	}

	for _, condition := range filter.Where {
		parts = append(parts, condition.Field.Name, condition.Compare, len(condition.Values))
		parts = append(parts, condition.Values...)
		// Add the flags only if one is set, so that the fingerprints of queries without them do not change.
		if condition.All || condition.Negated {
			parts = append(parts, condition.All, condition.Negated)
		}

		condition.add(clause)
	}

	return clause, parts
}

// countStatements returns the statements that count the matching streams and the values of the facets. When they run,
// they store their results in found.
func (s *States) countStatements(filter StateFilter, clause *where, found *Found) []*pgx.QueuedQuery {
	var batch pgx.Batch
	for _, field := range filter.Facets {
		tieBreaker := `value COLLATE "C"` // the same order as in a search index
		if field.Kind == listing.Integer {
			tieBreaker = "value::numeric"
		}

		counted := facetValuesSQL(field, fmt.Sprintf("%s%s LIMIT %d", s.from, clause, MaxCounted))
		facetSQL := fmt.Sprintf(
			"SELECT value, count(*) FROM %s WHERE length(value) BETWEEN 1 AND %s "+
				"GROUP BY 1 ORDER BY 2 DESC, %s LIMIT %d",
			counted, listing.PrefixLength, tieBreaker, MaxFacet)
		batch.Queue(facetSQL, clause.args...).Query(func(rows pgx.Rows) error {
			counts, err := pgx.CollectRows(rows, pgx.RowToStructByPos[Facet])
			if found.Facets == nil {
				found.Facets = map[string][]Facet{}
			}

			found.Facets[field.Name] = counts
			return err
		})
	}

	// Starting parallel workers takes longer than counting.
	batch.Queue("SELECT set_config('max_parallel_workers_per_gather', '0', true)")
	totalSQL := fmt.Sprintf("SELECT count(*) FROM (SELECT%s%s LIMIT %d) AS found", s.from, clause, MaxTotal+1)
	batch.Queue(totalSQL, clause.args...).QueryRow(func(row pgx.Row) error {
		err := row.Scan(&found.Total)
		found.More = found.Total > MaxTotal
		found.Total = min(found.Total, MaxTotal)
		return err
	})

	return batch.QueuedQueries
}

// runInSnapshot runs statements that must all see the same rows of the list.
func (s *States) runInSnapshot(ctx context.Context, batch *pgx.Batch) error {
	// LOCK takes no snapshot. Without it, a rebuild could switch the view after the snapshot was taken, and the
	// statements would read the new version as it was before it had caught up.
	view := pgx.Identifier{s.pool.Views(), s.list.AllRowsView()}.Sanitize()
	begin := "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; LOCK " + view + " IN ACCESS SHARE MODE"
	return pgx.BeginTxFunc(ctx, s.pool, pgx.TxOptions{BeginQuery: begin}, func(tx pgx.Tx) error {
		return tx.SendBatch(ctx, batch).Close()
	})
}

// facetValuesSQL returns a subquery with one column, "value". The column contains each value of the field once for each
// row in which the value occurs. fromClause selects the rows.
func facetValuesSQL(field listing.Field, fromClause string) string {
	if field.Repeated {
		elements := field.Elements()
		if field.Kind == listing.Enum {
			elements += " - '" + listing.Unspecified + "'"
		}

		return "(SELECT " + elements + " AS elements" + fromClause +
			") AS found, LATERAL (SELECT DISTINCT jsonb_array_elements_text(elements) AS value) AS one"
	}

	value, _ := field.SQL()
	if field.Kind == listing.Text || field.Kind == listing.Enum {
		value = field.UntruncatedSQL()
	}

	return "(SELECT (" + value + ")::text AS value" + fromClause + ") AS found"
}

// wrapError adds the name of the list to an error. It returns nil for nil.
func (s *States) wrapError(err error) error {
	if err == nil {
		return nil
	}

	// The column of a relation is missing or has another type.
	if code := pgerror.Code(err); code == undefinedColumn || code == undefinedFunction {
		err = fmt.Errorf("%w: the read model is being rebuilt: %w", event.ErrUnavailable, err)
	}

	return fmt.Errorf("list %s: %w", s.list.Type.Plural, err)
}

// stateRow is a row with the text form of its sort key.
type stateRow struct {
	State
	key string
	// listHasDeadLetters reports whether any stream of the list is dead-lettered.
	listHasDeadLetters bool
}

// countFitting returns how many rows fit on a page, given the limit and PageBytes. It relies on States.read, which
// returns the rows beyond PageBytes without JSON.
func countFitting(rows []stateRow, limit int) int {
	if i := slices.IndexFunc(rows, func(r stateRow) bool { return r.JSON == nil }); i >= 0 {
		return min(i, limit)
	}

	return limit
}

// read returns the rows that the clauses select. Rows beyond PageBytes are returned without JSON, so that the server
// need not load their states.
func (s *States) read(ctx context.Context, sortBy sortKey, clauses string, args ...any) ([]stateRow, error) {
	rows, _ := s.pool.Query(ctx, s.rowsSQL(sortBy, clauses), args...) // collectStates returns its error
	states, err := collectStates(rows, sortBy)
	return states, StoreError(ctx, "read rows", err)
}

// rowsSQL returns the statement that States.read runs. clauses contains the conditions, the order and the limit.
func (s *States) rowsSQL(sortBy sortKey, clauses string) string {
	key := "''"
	if sortBy.cast != "" && sortBy.cast != "timestamptz" {
		key = "(" + sortBy.column + ")::text"
	}

	// The window so_far adds up the sizes of the rows. The first row always gets its state, however large it is.
	return `SELECT id, tenant, version, CASE WHEN sum(bytes) OVER so_far <= ` + strconv.Itoa(PageBytes) +
		` OR count(*) OVER so_far = 1 THEN state END, created_at, updated_at, key, dead_lettered,
			EXISTS (` + s.otherSchema + `), ` + s.hasDeadLetters + `
		FROM (SELECT id, tenant, version, state, bytes, created_at, updated_at, ` + key + " AS key, " + s.deadLettered +
		" AS dead_lettered" + s.from + clauses + `) AS found
		WINDOW so_far AS (ROWS UNBOUNDED PRECEDING)`
}

// collectStates reads the result of rowsSQL.
func collectStates(rows pgx.Rows, sortBy sortKey) ([]stateRow, error) {
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (stateRow, error) {
		var state stateRow
		text := (*[]byte)(&state.JSON) // pgx would parse the JSON for a json.RawMessage
		err := row.Scan(&state.ID, &state.Tenant, &state.Version, text, &state.Created, &state.Updated,
			&state.key, &state.DeadLettered, &state.OtherSchema, &state.listHasDeadLetters)
		state.Created, state.Updated = state.Created.UTC(), state.Updated.UTC()
		switch sortBy.column {
		case "created_at":
			state.key = state.Created.Format(time.RFC3339Nano)
		case "updated_at":
			state.key = state.Updated.Format(time.RFC3339Nano)
		}

		return state, err
	})
}
