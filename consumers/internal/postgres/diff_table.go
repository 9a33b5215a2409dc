package postgres

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/base/textdiff"
)

// Change is what has happened to a table, a column or a row.
type Change string

// The values of Change. Only a column can be Retyped, and only a row Changed.
const (
	Added   Change = "added"
	Removed Change = "removed"
	Changed Change = "changed"
	Retyped Change = "retyped"
)

// TableDiff is what a new version changes in a table.
type TableDiff struct {
	Table string `json:"table"`
	// Change is empty if both versions have the table.
	Change Change `json:"change,omitempty"`
	// Key contains the columns by which rows are matched. It is empty unless both versions have the same primary key.
	// Rows are then matched by all their values, so a row that differs counts as removed and added.
	Key      []string     `json:"key"`
	OldRows  int64        `json:"oldRows"`
	NewRows  int64        `json:"newRows"`
	Added    int64        `json:"added"`
	Removed  int64        `json:"removed"`
	Changed  int64        `json:"changed"`
	Columns  []ColumnDiff `json:"columns"`
	Examples []RowDiff    `json:"examples"`
}

// ColumnDiff is what a new version changes in a column.
type ColumnDiff struct {
	Column string `json:"column"`
	// Change is empty if the column has the same type in both versions.
	Change  Change `json:"change,omitempty"`
	OldType string `json:"oldType,omitempty"`
	NewType string `json:"newType,omitempty"`
	// Changed is the number of changed rows that differ in this column.
	Changed int64 `json:"changed"`
	// The sums are exact decimal numbers. They are empty where the column is missing, not numeric, or part of the key.
	OldSum     string `json:"oldSum,omitempty"`
	NewSum     string `json:"newSum,omitempty"`
	Difference string `json:"difference,omitempty"`
}

// RowDiff is an example of a row that a new version adds, removes or changes.
type RowDiff struct {
	Change Change `json:"change"`
	// Key is as in Difference, but empty if TableDiff.Key is.
	Key    string        `json:"key,omitempty"`
	Values []ValueChange `json:"values"`
}

// String returns the example as one line, with escapes for characters that a terminal would not show.
func (r RowDiff) String() string {
	var values []string
	for _, value := range r.Values {
		text, _ := textdiff.Escape(value.Column, "")
		oldValue, newValue := textdiff.Escape(value.Old, value.New)
		if value.Old != "" && value.New != "" {
			text += " " + oldValue + " → " + newValue
		} else if oldValue+newValue != "" {
			text += " " + oldValue + newValue
		}

		values = append(values, text)
	}

	line := string(r.Change)
	if r.Key != "" {
		key, _ := textdiff.Escape(r.Key, "")
		line += " " + key
	}
	if len(values) > 0 {
		line += ": " + strings.Join(values, "; ")
	}

	return line
}

// HideValues removes what can be personal data from the examples. It keeps the keys for which isPublic returns true.
func (d *TableDiff) HideValues(isPublic func(key string) bool) {
	for i := range d.Examples {
		example := &d.Examples[i]
		if !isPublic(example.Key) {
			example.Key = ""
		}

		for j, value := range example.Values {
			example.Values[j] = ValueChange{Column: value.Column}
		}
	}
}

// tablePair is a table in two versions, with the transactions that read them. A table is nil if its version lacks it.
type tablePair struct {
	oldTable, newTable *table
	oldTx, newTx       pgx.Tx
}

func (p tablePair) diff(ctx context.Context, examples int) (TableDiff, error) {
	result := TableDiff{Table: cmp.Or(p.newTable, p.oldTable).name, Columns: []ColumnDiff{}, Examples: []RowDiff{}}
	switch {
	case p.oldTable == nil:
		result.Change = Added
	case p.newTable == nil:
		result.Change = Removed
	}

	p = p.completed()
	_, after := commonPart(p.oldTable, p.newTable)
	result.Key = append([]string{}, after.key...)
	if err := p.diffColumns(ctx, &result); err != nil {
		return result, err
	}

	err := p.merge(ctx, func(pair rowPair) { result.add(pair, examples) })
	return result, err
}

// completed returns the pair with an empty table in place of a missing one.
func (p tablePair) completed() tablePair {
	if p.oldTable == nil {
		p.oldTable = emptyLike(p.newTable)
	}
	if p.newTable == nil {
		p.newTable = emptyLike(p.oldTable)
	}

	return p
}

// emptyLike returns a table with the same columns and no rows.
func emptyLike(t *table) *table {
	empty := *t
	empty.from = fmt.Sprintf("(SELECT * FROM %s source WHERE false)", t.from)
	return &empty
}

// commonPart returns both tables with only the columns that both have, so that a new column does not change every row.
// They have a key only if it consists of the same columns.
func commonPart(oldTable, newTable *table) (before, after *table) {
	before = &table{from: oldTable.from}
	after = &table{from: newTable.from}
	if slices.Equal(slices.Sorted(slices.Values(oldTable.key)), slices.Sorted(slices.Values(newTable.key))) {
		before.key, after.key = newTable.key, newTable.key
	}

	for _, newColumn := range newTable.columns {
		oldColumn, exists := oldTable.column(newColumn.name)
		if !exists {
			continue
		}

		// A value that only has another type is the same, such as 5 and 5.00, or a UUID and its text.
		if oldColumn.sqlType != newColumn.sqlType {
			conversion := "%s::text"
			if oldColumn.isNumeric && newColumn.isNumeric {
				conversion = "trim_scale(%s::numeric)"
			}

			oldColumn.expression = fmt.Sprintf(conversion, oldColumn.expression)
			newColumn.expression = fmt.Sprintf(conversion, newColumn.expression)
		}

		before.columns = append(before.columns, oldColumn)
		after.columns = append(after.columns, newColumn)
	}

	return before, after
}

// diffColumns sets result.Columns, except for the numbers of changed rows.
func (p tablePair) diffColumns(ctx context.Context, result *TableDiff) error {
	oldSums, err := p.oldTable.sums(ctx, p.oldTx)
	if err != nil {
		return err
	}

	newSums, err := p.newTable.sums(ctx, p.newTx)
	if err != nil {
		return err
	}

	for _, c := range slices.Concat(p.newTable.columns, p.oldTable.columns) {
		if result.column(c.name) != nil {
			continue
		}

		oldColumn, isOld := p.oldTable.column(c.name)
		newColumn, isNew := p.newTable.column(c.name)
		changes := ColumnDiff{
			Column:  c.name,
			OldType: oldColumn.sqlType,
			NewType: newColumn.sqlType,
			OldSum:  oldSums[c.name],
			NewSum:  newSums[c.name],
		}
		switch {
		case !isOld:
			changes.Change = Added
		case !isNew:
			changes.Change = Removed
		case changes.OldType != changes.NewType:
			changes.Change = Retyped
		}

		if changes.OldSum != "" && changes.NewSum != "" {
			const sql = `SELECT ($1::text::numeric - $2::text::numeric)::text`
			if err := p.newTx.QueryRow(ctx, sql, changes.NewSum, changes.OldSum).Scan(&changes.Difference); err != nil {
				return err
			}
		}

		result.Columns = append(result.Columns, changes)
	}

	return nil
}

// sums returns the sums of the numeric columns outside the key, by name. They are computed as decimal numbers, because
// a sum of floating-point numbers would depend on the order of the rows.
func (t *table) sums(ctx context.Context, tx pgx.Tx) (map[string]string, error) {
	var names, expressions []string
	for _, c := range t.columns {
		if c.isNumeric && !slices.Contains(t.key, c.name) {
			names = append(names, c.name)
			expressions = append(expressions, fmt.Sprintf("coalesce(sum(%s::numeric), 0)::text", c.expression))
		}
	}

	sums := map[string]string{}
	if len(names) == 0 {
		return sums, nil
	}

	var values []string
	sql := fmt.Sprintf("SELECT ARRAY[%s] FROM %s source", strings.Join(expressions, ", "), t.from)
	if err := tx.QueryRow(ctx, sql).Scan(&values); err != nil {
		return nil, err
	}

	for i, name := range names {
		sums[name] = values[i]
	}

	return sums, nil
}

// column returns the entry of a column, or nil.
func (d *TableDiff) column(name string) *ColumnDiff {
	if i := slices.IndexFunc(d.Columns, func(c ColumnDiff) bool { return c.Column == name }); i >= 0 {
		return &d.Columns[i]
	}

	return nil
}

// add counts a pair of rows, and keeps it if it is one of the first examples of its kind.
func (d *TableDiff) add(pair rowPair, examples int) {
	if pair.before != "" {
		d.OldRows++
	}
	if pair.after != "" {
		d.NewRows++
	}

	change, count := Changed, &d.Changed
	switch {
	case pair.before == pair.after:
		return
	case pair.before == "":
		change, count = Added, &d.Added
	case pair.after == "":
		change, count = Removed, &d.Removed
	default:
		for _, value := range differingValues(pair.before, pair.after) {
			d.column(value.Column).Changed++
		}
	}

	*count++
	if *count > int64(examples) {
		return
	}

	example := RowDiff{Change: change, Values: differingValues(pair.before, pair.after)}
	example.Values = slices.DeleteFunc(example.Values, func(v ValueChange) bool {
		return change != Changed && slices.Contains(d.Key, v.Column)
	})
	if len(d.Key) > 0 {
		example.Key, _ = textdiff.Excerpts(pair.key, "")
	}

	d.Examples = append(d.Examples, example)
}
