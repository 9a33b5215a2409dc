package postgres

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/base/textdiff"
)

// sortedRows queries the key and the JSON of each row of the table, in the order of the keys. PostgreSQL sorts them, so
// their number needs no memory here. An error is that of the rows.
func (t *table) sortedRows(ctx context.Context, tx pgx.Tx) cursor {
	values := make([]string, len(t.columns))
	for i, c := range t.columns {
		values[i] = c.expression + " AS " + quote(c.name)
	}

	rows, _ := tx.Query(ctx, fmt.Sprintf(`SELECT (%s) COLLATE "C", row_to_json(t.*)::text COLLATE "C"
		FROM (SELECT %s FROM %s source) t ORDER BY 1, 2`, keyExpression(t.key), strings.Join(values, ", "), t.from))
	return cursor{rows: rows}
}

// keyExpression returns the SQL expression for the key of a row with the alias "t". key contains the columns of the
// primary key. A key with several columns is a JSON array. Without a primary key, the key is the whole row.
func keyExpression(key []string) string {
	values := make([]string, len(key))
	for i, name := range key {
		values[i] = "t." + quote(name)
	}

	switch {
	case len(key) == 0:
		return "row_to_json(t.*)::text"
	case len(key) == 1:
		return values[0] + "::text"
	case len(key) == 2 && key[1] == "tenant": // a list: "o-1" or "acme/o-1"
		return "concat(nullif(t.tenant::text, '') || '/', " + values[0] + ")"
	default:
		return "json_build_array(" + strings.Join(values, ", ") + ")::text"
	}
}

// rowPair contains the rows that have the same key in two tables, as JSON. A row is "" if its table lacks the key.
type rowPair struct{ key, before, after string }

// merge calls visit for each key of two tables, which must be read on different connections. Both are sorted by key, so
// it always advances the cursor with the lower key. All comparisons of tables go through it.
func (p tablePair) merge(ctx context.Context, visit func(rowPair)) error {
	p = p.completed()
	oldTable, newTable := commonPart(p.oldTable, p.newTable)
	before, after := oldTable.sortedRows(ctx, p.oldTx), newTable.sortedRows(ctx, p.newTx)
	defer before.rows.Close()
	defer after.rows.Close()

	err := errors.Join(before.next(), after.next())
	for err == nil && (before.hasRow || after.hasRow) {
		switch {
		case !after.hasRow || (before.hasRow && before.key < after.key):
			visit(rowPair{key: before.key, before: before.row})
			err = before.next()
		case !before.hasRow || after.key < before.key:
			visit(rowPair{key: after.key, after: after.row})
			err = after.next()
		default:
			visit(rowPair{key: before.key, before: before.row, after: after.row})
			err = errors.Join(before.next(), after.next())
		}
	}

	return err
}

// cursor reads rows in the order of their keys.
type cursor struct {
	rows pgx.Rows
	// key and row are the current row's key and its JSON.
	key, row string
	// hasRow is false after the last row.
	hasRow bool
}

// next moves to the next row.
func (c *cursor) next() error {
	c.hasRow = c.rows.Next()
	if !c.hasRow {
		return c.rows.Err()
	}

	return c.rows.Scan(&c.key, &c.row)
}

// ValueChange is a column in which two rows differ.
type ValueChange struct {
	Column string `json:"column"`
	// Old and New are JSON, shortened to the part around their first difference. They are "" for a missing row.
	Old string `json:"old,omitempty"`
	New string `json:"new,omitempty"`
}

// differingValues returns the columns in which the rows of a rowPair differ, ordered by name.
func differingValues(before, after string) (changes []ValueChange) {
	// PostgreSQL has produced the JSON, so only a missing row is invalid, which has no values.
	var oldValues, newValues map[string]json.RawMessage
	_ = json.Unmarshal([]byte(before), &oldValues)
	_ = json.Unmarshal([]byte(after), &newValues)
	columns := newValues
	if after == "" {
		columns = oldValues
	}

	for _, name := range slices.Sorted(maps.Keys(columns)) {
		if oldValue, newValue := string(oldValues[name]), string(newValues[name]); oldValue != newValue {
			oldValue, newValue = textdiff.Excerpts(oldValue, newValue)
			changes = append(changes, ValueChange{Column: name, Old: oldValue, New: newValue})
		}
	}

	return changes
}
