package readstore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// Table reads the rows of a table. It is safe for concurrent use.
type Table struct {
	pool  pg.DB
	table *listing.Table
	from  string
	// isOwn and isReadable are the conditions that the rows are those of this release, or have all of its fields.
	isOwn, isReadable string
}

// NewTable returns a Table that reads through the pool.
func NewTable(pool pg.DB, table *listing.Table) *Table {
	return &Table{
		pool:       pool,
		table:      table,
		from:       " FROM " + pgx.Identifier{pool.Views(), table.EncodedView()}.Sanitize() + " ",
		isOwn:      listing.SchemaVersionColumn + " = " + strconv.Itoa(table.SchemaVersion),
		isReadable: listing.LayoutColumn + " @> " + table.LayoutSQL(),
	}
}

// TableFilter selects rows of a table. The fields mean the same as in StateFilter, and the default order is the key's.
type TableFilter struct {
	Scope  policy.Scope
	Where  []Condition
	Sort   string
	Count  bool
	Limit  int
	Cursor string
}

// TableRow is a row of a table.
type TableRow struct {
	// Message is the row, encoded as protobuf.
	Message []byte
	// OtherRelease reports whether the row is that of another release, which may have stopped updating it.
	OtherRelease bool
	// place contains the values of the sort terms as a JSON array.
	place string
}

// TablePage is a page of a table. Total and More are as in Found.
type TablePage struct {
	Page[TableRow]
	Total int
	More  bool
}

// tableRequest is a TableFilter in SQL.
type tableRequest struct {
	clause    where
	terms     []listing.SortTerm
	desc      bool
	queryHash uint32
}

// List returns a page of rows. The errors are those of States.List.
func (t *Table) List(ctx context.Context, filter TableFilter) (page TablePage, err error) {
	request, err := t.parse(ctx, filter)
	if err != nil {
		return page, err
	}

	if filter.Cursor != "" {
		after, err := parseCursor(filter.Cursor, request.queryHash, sortKey{cast: "text"})
		if err != nil {
			return page, err
		}

		request.addAfter(after.Key)
	}

	place := "json_build_array(" + request.joinTerms("") + ")::text"
	if t.hasWholeKey(filter) { // There is no further page.
		place = "''"
	}

	sql := t.selectSQL(request, place) + " LIMIT " + strconv.Itoa(filter.Limit+1)
	rows, _ := t.pool.Pool.Query(ctx, sql, request.arguments(filter)...) // collect returns its error
	items, hasMore, err := collect(rows, filter.Limit, t.scan, func(row *TableRow) int { return len(row.Message) })
	if filter.Cursor != "" && strings.HasPrefix(pg.SQLState(err), dataException) {
		return page, ErrBadCursor
	}
	if err != nil {
		return page, t.wrapError(ctx, err)
	}

	page.Items, page.Total = items, len(items)
	if !hasMore {
		return page, nil
	}

	page.Cursor = cursor{Query: request.queryHash, Key: items[len(items)-1].place, ID: "row"}.String()
	if filter.Count && filter.Cursor == "" {
		sql := fmt.Sprintf("SELECT count(*) FROM (SELECT%s%s LIMIT %d) AS counted", t.from, &request.clause, MaxTotal+1)
		err = t.pool.Pool.QueryRow(ctx, sql, request.arguments(filter)...).Scan(&page.Total)
		page.More = page.Total > MaxTotal
		page.Total = min(page.Total, MaxTotal)
	}

	return page, t.wrapError(ctx, err)
}

// Each calls visit for the rows of all pages, which one statement reads. It ignores the filter's Limit and Cursor.
func (t *Table) Each(ctx context.Context, filter TableFilter, visit func(TableRow) error) error {
	request, err := t.parse(ctx, filter)
	if err != nil {
		return err
	}

	err = forEach(ctx, t.pool, t.selectSQL(request, "''"), request.clause.args, t.scan, visit)
	return t.wrapError(ctx, err)
}

func (t *Table) parse(ctx context.Context, filter TableFilter) (*tableRequest, error) {
	name, desc := strings.CutPrefix(cmp.Or(filter.Sort, t.table.DefaultSort), "-")
	if filter.Sort != "" && !slices.Contains(t.table.Sorts(), name) {
		return nil, &BadSortError{Sort: filter.Sort, Allowed: t.table.Sorts()}
	}

	r := &tableRequest{terms: t.table.Order(name), desc: desc}
	hashParts := []any{t.table.Name, filter.Sort, filter.Scope.User}
	if t.table.Tenanted {
		tenant, err := aggregates.TenantOf(ctx, "the rows of "+t.table.Name)
		if err != nil {
			return nil, err
		}

		r.clause.add("tenant = ?", tenant)
		hashParts = append(hashParts, tenant)
	}

	if !filter.Scope.IsAll() {
		user := ""
		if filter.Scope.IsPartial() {
			user = r.clause.arg(filter.Scope.User) + "::text"
		}

		r.clause.add(filter.Scope.SQL(func(relation string) string {
			// An unset field is in no relation, also if the condition is negated.
			column := t.table.Relations[relation].QuotedColumn()
			return column + " = " + user + " AND " + column + " IS NOT NULL"
		}))
	}

	for _, condition := range filter.Where {
		hashParts = append(hashParts, condition.hashParts()...)
		condition.add(&r.clause)
	}

	r.queryHash = fingerprint(hashParts...)
	return r, nil
}

// hasWholeKey reports whether a filter has a single value for each field of the key.
func (t *Table) hasWholeKey(filter TableFilter) bool {
	return !slices.ContainsFunc(t.table.Key, func(field listing.Field) bool {
		return !slices.ContainsFunc(filter.Where, func(c Condition) bool {
			return c.Field.Name == field.Name && c.Compare == "=" && !c.Negated && len(c.Values) == 1
		})
	})
}

// selectSQL returns the statement for scan. PostgreSQL evaluates isOwn and isReadable only once, when it plans.
func (t *Table) selectSQL(r *tableRequest, place string) string {
	direction := ""
	if r.desc {
		direction = " DESC"
	}

	return "SELECT " + listing.MessageColumn + ", " + t.isOwn + ", " + t.isReadable + ", " + place + t.from +
		r.clause.String() + " ORDER BY " + r.joinTerms(direction)
}

func (t *Table) scan(scanned pgx.CollectableRow) (row TableRow, err error) {
	var isOwn, isReadable bool
	if err := scanned.Scan(&row.Message, &isOwn, &isReadable, &row.place); err != nil {
		return row, err
	}
	if !isReadable {
		return row, errOtherLayout
	}

	row.OtherRelease = !isOwn
	return row, nil
}

var errOtherLayout = fmt.Errorf("%w: the table is being rebuilt with other fields", event.ErrUnavailable)

func (t *Table) wrapError(ctx context.Context, err error) error {
	if code := pg.SQLState(err); code == undefinedColumn || code == undefinedFunction {
		err = fmt.Errorf("%w: %w", errOtherLayout, err)
	}

	return StoreError(ctx, "read the table "+t.table.Name, err)
}

// addAfter adds the condition for the rows that follow a TableRow.place.
func (r *tableRequest) addAfter(place string) {
	values := r.clause.arg(place) + "::text::json"
	operator := " > "
	if r.desc {
		operator = " < "
	}

	operands := make([]string, len(r.terms))
	for i, term := range r.terms {
		operands[i] = fmt.Sprintf("(%s->>%d)::%s", values, i, term.Type)
	}

	r.clause.add("(" + r.joinTerms("") + ")" + operator + "(" + strings.Join(operands, ", ") + ")")
}

// arguments returns the arguments of a page. The best plan for a range depends on its bounds, so it is not cached.
func (r *tableRequest) arguments(filter TableFilter) []any {
	if slices.ContainsFunc(filter.Where, Condition.needsOwnPlan) {
		return append([]any{pgx.QueryExecModeCacheDescribe}, r.clause.args...)
	}

	return r.clause.args
}

func (r *tableRequest) joinTerms(suffix string) string {
	parts := make([]string, len(r.terms))
	for i, term := range r.terms {
		parts[i] = term.Expression + suffix
	}

	return strings.Join(parts, ", ")
}
