package readstore

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// cursor is the end of a page: the sort key and the ID of its last row. The next page begins after this pair. So pages
// neither repeat nor skip a row whose sort key is unchanged, even with concurrent writes. Callers must treat the text
// form as opaque.
type cursor struct {
	// Query is the fingerprint of the filters and the order. The cursor is valid only for that query.
	Query uint32 `json:"q"`
	Key   string `json:"k"`
	ID    string `json:"i"`
	// Earlier is set in a search by relevance. See Found.CheckEarlier.
	Earlier uint32 `json:"e,omitempty"`
}

// maxCursor limits the size of a cursor, in bytes. The key of a search index or a table is JSON within JSON, so each
// character of a sorted text can take 14 bytes before Base64.
const maxCursor = 16 << 10

// String returns the text form that callers receive.
func (c cursor) String() string {
	b, _ := json.Marshal(c) // cannot fail: strings and a number
	return base64.RawURLEncoding.EncodeToString(b)
}

// parseCursor parses a cursor that String returned for the same query. It returns ErrBadCursor for any other text.
func parseCursor(text string, queryHash uint32, key sortKey) (cursor, error) {
	if len(text) > maxCursor {
		return cursor{}, ErrBadCursor
	}

	parsed := decodeCursor(text)
	if parsed.String() != text {
		return parsed, ErrBadCursor
	}
	if parsed.Query != queryHash || event.StreamKey(parsed.ID).In("").Check() != nil || !key.isValid(parsed.Key) {
		return parsed, ErrBadCursor
	}

	return parsed, nil
}

// decodeCursor returns the cursor in a text. If the text is none, the result has another text form.
func decodeCursor(text string) (decoded cursor) {
	data, _ := base64.RawURLEncoding.DecodeString(text)
	_ = json.Unmarshal(data, &decoded)
	return decoded
}

// fingerprint returns a hash of a query: of the read model, the order and every filter.
func fingerprint(parts ...any) uint32 {
	hash := fnv.New32a()
	for _, part := range parts {
		if t, ok := part.(time.Time); ok {
			part = t.UTC().Format(time.RFC3339Nano)
		}

		fmt.Fprintf(hash, "%v\x00", part)
	}

	return hash.Sum32()
}

// sortKey is a column that a list can be sorted by. Ties are broken by ID, in the same direction.
type sortKey struct {
	// column is the SQL expression to sort by.
	column string
	// cast is the SQL type to which a cursor's text is cast. It is empty if the rows are sorted by ID alone.
	cast string
	// isNullable is true if the column can be NULL, which sorts first. A cursor then has the empty key.
	isNullable bool
	// enum is set if column is the number of an enum's value, whereas the index has its word.
	enum *listing.Field
}

// isValid reports whether PostgreSQL accepts a text from a cursor as a value of this key.
func (k sortKey) isValid(text string) bool {
	if k.isNullable && text == "" {
		return true
	}

	switch k.cast {
	case "timestamptz":
		t, err := time.Parse(time.RFC3339Nano, text)
		return err == nil && t.Year() >= 1 && text == t.UTC().Format(time.RFC3339Nano)
	case "date":
		t, err := time.Parse(time.DateOnly, text)
		return err == nil && t.Year() >= 1
	case "bigint":
		_, err := strconv.ParseInt(text, 10, 64)
		return err == nil
	case "numeric":
		return numericPattern.MatchString(text)
	case "double precision", "real":
		bitSize := 64
		if k.cast == "real" {
			bitSize = 32
		}

		// PostgreSQL rejects numbers that are too large or too small for the type.
		number, err := strconv.ParseFloat(text, bitSize)
		underflows := number == 0 && strings.TrimPrefix(text, "-") != "0"
		return floatPattern.MatchString(text) && err == nil && !underflows
	case "boolean":
		return text == "true" || text == "false"
	case "text":
		return utf8.ValidString(text) && !strings.Contains(text, "\x00")
	}

	return text == "" // sorted by ID alone
}

// These patterns match numbers as PostgreSQL writes them.
var (
	numericPattern = regexp.MustCompile(`^-?[0-9]{1,140}([.][0-9]{1,140})?$`)
	floatPattern   = regexp.MustCompile(`^(-?[0-9]{1,20}(\.[0-9]{1,20})?(e[-+][0-9]{1,3})?|NaN|-?Infinity)$`)
)

// BadSortError means that a list cannot be sorted in the requested order. It wraps event.ErrInvalid.
type BadSortError struct {
	Sort string
	// Allowed contains the valid names. Each may have a leading "-" for descending order.
	Allowed []string
}

// Error returns a message that lists the valid names.
func (e *BadSortError) Error() string {
	return fmt.Sprintf("%q is not a sort order; it must be one of %s, with a leading - for descending order",
		e.Sort, strings.Join(e.Allowed, ", "))
}

// Unwrap returns event.ErrInvalid.
func (e *BadSortError) Unwrap() error { return event.ErrInvalid }

// order is a parsed sort order.
type order struct {
	key  sortKey
	desc bool
}

// parseSort parses the name of a sort key, with a leading "-" for descending order.
func parseSort(text string, keys map[string]sortKey) (order, error) {
	name, desc := strings.CutPrefix(text, "-")
	key, ok := keys[name]
	if !ok {
		allowed := slices.Sorted(maps.Keys(keys))
		return order{}, &BadSortError{Sort: text, Allowed: allowed}
	}

	return order{key: key, desc: desc}, nil
}

// orderBy returns the content of the ORDER BY clause. id is the SQL expression that breaks ties.
func (o order) orderBy(id string) string {
	dir := ""
	if o.desc {
		dir = " DESC"
	}
	if o.key.cast == "" {
		return id + dir
	}

	return o.key.column + dir + ", " + id + dir
}

// after returns the condition that selects the rows after the cursor, and adds its arguments to w.
func (o order) after(c cursor, id string, w *where) string {
	op := " > "
	if o.desc {
		op = " < "
	}

	if o.key.cast == "" {
		return id + op + w.arg(c.ID)
	}

	return fmt.Sprintf("(%s, %s)%s(%s::text::%s, %s)", o.key.column, id, op, w.arg(c.Key), o.key.cast, w.arg(c.ID))
}

// ranges returns the conditions for the ranges of the index that follow a cursor, in order. c is nil on the first page.
// A nullable key has two ranges, because NULL comes first in a list, but last in the index that SQL clients share.
func (o order) ranges(c *cursor, w *where) []string {
	if !o.key.isNullable {
		if c == nil {
			return []string{"true"}
		}

		return []string{o.after(*c, "id", w)}
	}

	unset := o.key.column + " IS NULL"
	set := o.key.column + " IS NOT NULL"
	var current string
	switch {
	case c == nil:
	case c.Key == "":
		unset += " AND " + order{desc: o.desc}.after(*c, "id", w)
		current = unset
	default:
		set = o.after(*c, "id", w)
		current = set
	}

	ranges := []string{unset, set}
	if o.desc {
		slices.Reverse(ranges)
	}
	if ranges[1] == current {
		return ranges[1:]
	}

	return ranges
}

// where collects the conditions of an SQL WHERE clause, and their arguments. In a condition, each ? stands for the next
// argument.
type where struct {
	conditions []string
	args       []any
}

// add adds a condition, and replaces each ? by the numbered placeholder of an argument.
func (w *where) add(condition string, args ...any) {
	for _, a := range args {
		condition = strings.Replace(condition, "?", w.arg(a), 1)
	}

	w.conditions = append(w.conditions, condition)
}

// arg adds an argument and returns its placeholder.
func (w *where) arg(a any) string {
	w.args = append(w.args, a)
	return "$" + strconv.Itoa(len(w.args))
}

// String returns the WHERE clause, or "" if there are no conditions.
func (w *where) String() string {
	if len(w.conditions) == 0 {
		return ""
	}

	return "WHERE " + strings.Join(w.conditions, " AND ")
}

// and returns the WHERE clause with one more condition, without adding the condition to w.
func (w *where) and(condition string) string {
	return "WHERE " + strings.Join(append(slices.Clone(w.conditions), condition), " AND ")
}

// Page is a page of a list. Cursor selects the next page, and is empty on the last page.
type Page[T any] struct {
	Items  []T
	Cursor string
}

// PageBytes is the approximate maximum size of the items of a page, in bytes. A page ends before the item that would
// exceed this size, but contains at least one item. A page can therefore be shorter than its limit, and only an empty
// cursor marks the last page.
const PageBytes = 1 << 20

// collect reads a page of at most limit items, and reports whether more items follow. To detect that, the query must
// request limit+1 rows. sizeOf returns the size of an item in bytes.
func collect[T any](
	rows pgx.Rows,
	limit int,
	scan pgx.RowToFunc[T],
	sizeOf func(*T) int,
) (items []T, more bool, err error) {
	defer rows.Close()
	for bytes := 0; rows.Next(); {
		if len(items) == limit {
			return items, true, nil
		}

		item, err := scan(rows)
		if err != nil {
			return nil, false, err
		}

		bytes += sizeOf(&item)
		if bytes > PageBytes && len(items) > 0 {
			return items, true, nil
		}

		items = append(items, item)
	}

	return items, false, rows.Err()
}

// newPage returns a page with the first limit rows, and a cursor if there are more rows. keyOf returns the sort key and
// the ID of a row.
func newPage[T any](rows []T, limit int, queryHash uint32, keyOf func(T) (key, id string)) Page[T] {
	if len(rows) <= limit {
		return Page[T]{Items: rows}
	}

	rows = rows[:limit]
	key, id := keyOf(rows[limit-1])
	return Page[T]{Items: rows, Cursor: cursor{Query: queryHash, Key: key, ID: id}.String()}
}

// Latest is a query for a page of rows, latest first.
type Latest[T any] struct {
	// Select is the statement without a WHERE clause.
	Select string
	// Time and ID are the columns to sort by.
	Time, ID string
	// Key returns the values of these two columns in a row.
	Key func(T) (time.Time, string)
	// Scan reads a row.
	Scan pgx.RowToFunc[T]
	// Where is a condition with a ? for each of Args; empty for none.
	Where string
	Args  []any
}

// Page returns the page after a cursor, or the first page if the cursor is empty. It returns ErrBadCursor for a cursor
// from another query.
func (l Latest[T]) Page(ctx context.Context, pool pg.DB, cursorText string, limit int) (Page[T], error) {
	sortOrder := order{key: sortKey{column: l.Time, cast: "timestamptz"}, desc: true}
	queryHash := fingerprint(append([]any{l.Select}, l.Args...)...)
	var clause where
	if l.Where != "" {
		clause.add(l.Where, l.Args...)
	}

	if cursorText != "" {
		c, err := parseCursor(cursorText, queryHash, sortOrder.key)
		if err != nil {
			return Page[T]{}, err
		}

		clause.add(sortOrder.after(c, l.ID, &clause))
	}

	limitArg := clause.arg(limit + 1)
	sql := fmt.Sprintf("%s %s ORDER BY %s LIMIT %s", l.Select, &clause, sortOrder.orderBy(l.ID), limitArg)
	rows, _ := pool.Query(ctx, sql, clause.args...) // CollectRows returns its error
	items, err := pgx.CollectRows(rows, l.Scan)
	result := newPage(items, limit, queryHash, func(row T) (string, string) {
		at, id := l.Key(row)
		return at.UTC().Format(time.RFC3339Nano), id
	})
	return result, StoreError(ctx, "read a page", err)
}
