package tables

import (
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"testing/fstest"

	"github.com/jackc/pgx/v5/pgtype"
	"github.com/tidwall/gjson"

	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/sqlviews"
)

// layout is the part of a read model that both kinds of tables have: the SQL table "rows", its views and its indexes.
type layout struct {
	table  *listing.Table
	events []string
	// columns are those of the SQL table, except for the encoded message. Those of key are among them.
	columns, key []column
}

// column is a column that is written as text, and cast to its type.
type column struct{ name, sqlType string }

func newLayout(table *listing.Table, events []string) layout {
	l := layout{table: table, events: events}
	if table.Tenanted {
		l.columns = []column{{"tenant", "text"}}
		l.key = slices.Clone(l.columns)
	}

	for _, field := range table.Key {
		l.key = append(l.key, column{field.QuotedColumn(), field.ColumnType()})
	}

	for _, field := range table.Fields {
		l.columns = append(l.columns, column{field.QuotedColumn(), field.ColumnType()})
	}

	for _, field := range table.Alphabetical {
		l.columns = append(l.columns, column{field.OrderColumn(), "text"})
	}

	return l
}

func (l layout) Name() string       { return l.table.Name }
func (l layout) SchemaVersion() int { return l.table.SchemaVersion }
func (layout) IsGenerated()         {}

// Declares implements readmodel.Declared.
func (l layout) Declares() string {
	var alphabetical []string
	for _, field := range l.table.Alphabetical {
		alphabetical = append(alphabetical, field.Column)
	}

	return fmt.Sprint(l.table.LayoutSQL(), l.key, alphabetical, l.events)
}

// migrations returns the statements that create the table and its views, followed by further ones.
func (l layout) migrations(further string) fs.FS {
	definitions := join(l.columns, func(_ int, c column) string {
		if c.sqlType == "text" {
			return c.name + ` text COLLATE "C"`
		}

		return c.name + " " + c.sqlType
	})

	visible := l.columns[:len(l.columns)-len(l.table.Alphabetical)]
	text := fmt.Sprintf(`-- +goose Up
		CREATE TABLE rows (%s, %s bytea NOT NULL, PRIMARY KEY (%s));
		CREATE VIEW typed_rows AS SELECT %s FROM rows;
		CREATE VIEW encoded_rows AS SELECT *, %d AS %s, %s AS %s FROM rows;
		`, definitions, listing.MessageColumn, names(l.key), names(visible),
		l.table.SchemaVersion, listing.SchemaVersionColumn, l.table.LayoutSQL(), listing.LayoutColumn)
	if l.table.Tenanted {
		text += "CREATE VIEW tenant_rows AS SELECT * FROM typed_rows " +
			"WHERE tenant = current_setting('cqrsflow.tenant', true);\n"
	}

	return fstest.MapFS{"00001_rows.sql": {Data: []byte(text + further)}}
}

// Views implements readmodel.ReadModel.
func (l layout) Views() map[string]string {
	views := map[string]string{l.Name(): "typed_rows", l.table.EncodedView(): "encoded_rows"}
	if l.table.Tenanted {
		views[l.Name()] = "tenant_rows"
		views["all_"+l.Name()] = "typed_rows"
	}

	return views
}

// Relations implements readmodel.Related.
func (l layout) Relations() sqlviews.Relations {
	if len(l.table.Relations) == 0 {
		return nil
	}

	conditions := map[string]string{}
	for name, field := range l.table.Relations {
		conditions[name] = field.QuotedColumn() + " = $user AND " + field.QuotedColumn() + " IS NOT NULL"
	}

	return sqlviews.Relations{l.Name(): conditions}
}

// Indexes implements readmodel.Indexed.
func (l layout) Indexes() map[string]string {
	indexes := map[string]string{}
	add := func(expressions ...string) {
		if l.table.Tenanted {
			expressions = slices.Insert(expressions, 0, "tenant")
		}

		definition := "rows ((" + strings.Join(expressions, "), (") + "))"
		indexes[listing.IndexName(definition)] = definition
	}

	for _, field := range l.table.Indexed {
		if field.Repeated {
			definition := "rows USING gin (" + field.QuotedColumn() + " jsonb_path_ops)"
			indexes[listing.IndexName(definition)] = definition
			continue
		}

		var order []string
		for _, term := range l.table.Order(field.Name) {
			order = append(order, term.Expression)
		}

		add(order...)
		compared, _ := field.SQL()
		if field.Kind == listing.Enum { // Filters compare its word.
			compared = field.QuotedColumn()
		}
		if compared != order[0] {
			add(compared)
		}
	}

	for _, field := range l.table.Relations { // A radix tree has room for texts of any length.
		definition := "rows USING spgist (" + field.QuotedColumn() + ")"
		indexes[listing.IndexName(definition)] = definition
	}

	return indexes
}

// newRows collects the arguments of insertSQL.
type newRows struct {
	values   [][]pgtype.Text
	messages [][]byte
}

// add adds a row to the arguments of a statement.
func (l layout) add(rows *newRows, tenant string, message []byte) error {
	json, err := l.render(message)
	if err != nil {
		return err
	}

	if rows.values == nil {
		rows.values = make([][]pgtype.Text, len(l.columns))
	}

	next := 0
	put := func(text string, isSet bool) {
		rows.values[next] = append(rows.values[next], pgtype.Text{String: text, Valid: isSet})
		next++
	}
	if l.table.Tenanted {
		put(tenant, true)
	}

	for _, field := range l.table.Fields {
		put(field.ValueIn(json))
	}

	for _, field := range l.table.Alphabetical {
		text, _ := field.ValueIn(json)
		put(listing.AlphabeticalKey(text), true)
	}

	rows.messages = append(rows.messages, message)
	return nil
}

// render returns the JSON of a valid encoded row, without the characters that PostgreSQL cannot store.
func (l layout) render(message []byte) (gjson.Result, error) {
	json, err := codec.JSONOf(l.table.Row, message)
	if err != nil {
		return gjson.Result{}, err
	}

	row := gjson.ParseBytes(projection.CleanJSON(json))
	for _, field := range l.table.Fields {
		if err := field.CheckValueIn(row); err != nil {
			return row, err
		}
	}

	return row, nil
}

func (r *newRows) arguments() []any {
	arguments := make([]any, 0, len(r.values)+1)
	for _, values := range r.values {
		arguments = append(arguments, values)
	}

	return append(arguments, r.messages)
}

// insertSQL returns the statement that adds newRows. It ends before the action for a conflict.
func (l layout) insertSQL() string {
	return fmt.Sprintf(`INSERT INTO rows (%[1]s, %[2]s) SELECT %[3]s, %[2]s
		FROM unnest(%[4]s, $%[5]d::bytea[]) AS given (%[1]s, %[2]s) ON CONFLICT (%[6]s) `,
		names(l.columns), listing.MessageColumn, casts(l.columns), arrays(l.columns), len(l.columns)+1, names(l.key))
}

func names(columns []column) string {
	return join(columns, func(_ int, c column) string { return c.name })
}

// arrays returns the placeholders of an array of texts for each column.
func arrays(columns []column) string {
	return join(columns, func(i int, _ column) string { return fmt.Sprintf("$%d::text[]", i+1) })
}

// casts returns the values of these arrays, which have the alias "given", with the types of their columns.
func casts(columns []column) string {
	return join(columns, func(_ int, c column) string { return "given." + c.name + "::" + c.sqlType })
}

func join(columns []column, format func(i int, c column) string) string {
	parts := make([]string, len(columns))
	for i, c := range columns {
		parts[i] = format(i, c)
	}

	return strings.Join(parts, ", ")
}
