package readstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/fulltext"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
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

	// hasCommonWords is the result of States.probeWords.
	hasCommonWords bool
}

// Found is a page of streams. Total and Facets cover all pages.
type Found struct {
	Page[State]
	// Total is the number of streams that match, up to MaxTotal. More reports whether more than MaxTotal streams match.
	Total int
	More  bool
	// Facets contains the most frequent values of each field in StateFilter.Facets, keyed by field name.
	Facets map[string][]Facet
	// Bounded reports whether the facets and the order by relevance cover only MaxExamined of the matches.
	Bounded bool
	// Incomplete reports whether a search may lack matches on this page or an earlier one (incomplete.go).
	Incomplete bool
	// OtherRelease reports whether the rows are those of another release, which may have stopped updating them.
	OtherRelease bool
	// MayBeStale reports whether the list has dead letters or is being rebuilt, so that States.StaleRows may find rows.
	// It is false if the page is empty.
	MayBeStale bool
}

// Facet is a value and the number of streams that have it.
type Facet struct {
	Value string
	Count int64
}

const (
	// MaxTotal is the number of matches at which counting stops.
	MaxTotal = 1000
	// MaxExamined limits the matches that PostgreSQL ranks, or whose facets it counts. Otherwise, a few broad searches
	// would occupy the database.
	MaxExamined = 10_000
	// MaxFacet is the maximum number of values of a facet.
	MaxFacet = 10
)

// States reads the read model of a list. It is safe for concurrent use.
type States struct {
	pool pg.DB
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
	// rebuilding reports whether the active version had another schema version when it was last checked.
	rebuilding atomic.Bool
	shortcuts  shortcuts
}

// NewStates returns a States that reads through the pool.
func NewStates(pool pg.DB, definition *listing.List) *States {
	s := &States{
		pool:     pool,
		list:     definition,
		from:     " FROM " + pgx.Identifier{pool.Views(), definition.AllRowsView()}.Sanitize() + " AS listed ",
		sortKeys: sortKeysOf(definition),
		// The names need no escaping, because they were validated when they were registered.
		deadLettered: fmt.Sprintf(pool.SQL(DeadLetteredSQL), "'"+definition.Name()+"'",
			streamKeySQL(definition.Type), "'"+definition.Type.Log()+"'"),
	}
	s.hasDeadLetters = pool.SQL("EXISTS (SELECT FROM {meta}.dead_letters WHERE consumer = '" + definition.Name() + "')")
	s.otherSchema = fmt.Sprintf(pool.SQL(otherSchemaSQL), definition.Name(), definition.SchemaVersion())
	s.prepareShortcuts()
	return s
}

func sortKeysOf(definition *listing.List) map[string]sortKey {
	keys := map[string]sortKey{
		"id":              {column: "id"},
		listing.CreatedAt: {column: "created_at", cast: "timestamptz"},
		listing.UpdatedAt: {column: "updated_at", cast: "timestamptz"},
	}
	for _, field := range definition.Fields {
		if !field.Repeated {
			column, cast := field.SortSQL()
			key := sortKey{column: column, cast: cast, isNullable: field.IsNullable()}
			if field.Kind == listing.Enum {
				key.enum = &field
			}

			keys[field.Name] = key
		}
	}

	return keys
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

// ProgressWithFallback is the Progress of a read model for which another one can stand in. Its Wait helps only a query
// that names the same positions, because only such a query knows that it must use the other read model.
type ProgressWithFallback interface {
	Progress
	// WaitUntilVisible waits until the positions are visible even to queries that do not name them.
	WaitUntilVisible(ctx context.Context, after []event.Position) error
}

// Model returns the read model that a query must wait for.
func (s *States) Model() Model {
	return Model{Name: s.list.Name(), Aggregates: []string{s.list.Type.Log()}, Tenanted: s.list.Type.Tenanted}
}

// SearchModel returns the read model that a full-text search must wait for. Without a search index, it equals Model.
func (s *States) SearchModel() Model { return s.Model() }

// SearchProgress returns the progress of the read model that serves searches.
func (s *States) SearchProgress(w *Waiter) Progress { return w.Of(s.SearchModel()) }

// Sorts returns the names by which the rows of a list can be sorted.
func Sorts(list *listing.List) []string { return slices.Sorted(maps.Keys(sortKeysOf(list))) }

// Get returns a stream's row, or event.ErrNotFound. It finds only the rows in the scope.
func (s *States) Get(ctx context.Context, id event.StreamID, scope policy.Scope) (State, error) {
	tenant, err := s.list.Type.Tenant(ctx)
	if err != nil {
		return State{}, err
	}

	clause := where{conditions: []string{"id = $1"}, args: []any{string(id)}}
	if s.list.Type.Tenanted {
		clause.add("tenant = ?", tenant)
	}
	if !scope.IsAll() {
		clause.add(s.scopeSQL(scope, &clause))
	}

	row := State{ID: string(id), Tenant: tenant}
	err = s.readRow(ctx, &clause, &row)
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

	// During a rebuild, a changed field has no index yet. Reject the field before a query reads the whole table.
	if s.rebuilding.Load() {
		if err := s.CheckFields(ctx, filter); err != nil {
			return Found{}, err
		}
	}

	if filter.hasCommonWords, err = s.probeWords(ctx, tenant, filter); err != nil {
		return Found{}, err
	}

	request, err := s.parseRequest(tenant, filter)
	if err != nil {
		return Found{}, err
	}

	result, err := s.readRequested(ctx, request)
	if err != nil {
		return Found{}, s.explainConversionError(ctx, filter, err)
	}

	if err := s.checkVersion(ctx, filter, result.otherVersion); err != nil {
		return Found{}, err
	}

	found := result.found(filter, request.queryHash)
	if found.Incomplete, err = s.MayMissPhrases(ctx, tenant, filter); err != nil {
		return Found{}, err
	}

	found.CheckEarlier(filter, result.earlier)
	return found, s.highlight(ctx, found.Items, filter.Words)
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
		matches := "words @@ ?::tsquery"
		if filter.IsRestricted() && isIndexed(*filter.Scope) {
			// IS TRUE keeps PostgreSQL from reading the index of the words. For a common word, that takes much longer
			// than testing the rows of one user.
			matches = "(" + matches + ") IS TRUE"
		} else if filter.hasCommonWords {
			matches = "CASE WHEN " + matches + " THEN true END" // PostgreSQL expects half of the rows to match this.
		}

		clause.add(matches, text)
	}

	for _, condition := range filter.Where {
		parts = append(parts, condition.hashParts()...)
		condition.add(clause)
	}

	return clause, parts
}

// wrapError adds the name of the list to an error. It returns nil for nil.
func (s *States) wrapError(err error) error {
	if err == nil {
		return nil
	}

	// The column of a relation is missing or has another type.
	if code := pg.SQLState(err); code == undefinedColumn || code == undefinedFunction {
		err = fmt.Errorf("%w: the read model is being rebuilt: %w", event.ErrUnavailable, err)
	}

	return fmt.Errorf("list %s: %w", s.list.Type.Plural, err)
}
