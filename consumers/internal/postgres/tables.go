package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// table is a table of a version of a read model, as Verify and Diff compare it.
type table struct {
	name string
	// from is the SQL from which the rows are selected.
	from string
	// key contains the names of the columns of the primary key. It is empty if there is none.
	key     []string
	columns []column
}

// column is a column of a table.
type column struct {
	name, sqlType string
	isNumeric     bool
	// expression is the SQL for the value that is compared.
	expression string
}

// numericTypes are the types of the columns that have a sum.
var numericTypes = []uint32{
	pgtype.Int2OID, pgtype.Int4OID, pgtype.Int8OID, pgtype.NumericOID, pgtype.Float4OID, pgtype.Float8OID,
}

// listTables is listAllTables without the columns of readmodel.Volatile.
func listTables(ctx context.Context, tx pgx.Tx, schema string, model readmodel.ReadModel) ([]*table, error) {
	tables, err := listAllTables(ctx, tx, schema, model)
	for _, t := range tables {
		t.omit(t.columnsNamedIn(readmodel.VolatileColumnsOf(model)))
	}

	return tables, err
}

// listAllTables returns the tables of a version, ordered by name. It leaves out those of readmodel.Retained, which do
// not follow from the events.
func listAllTables(ctx context.Context, tx pgx.Tx, schema string, model readmodel.ReadModel) ([]*table, error) {
	skipped := []string{"migrations"}
	if retained, ok := model.(readmodel.Retained); ok {
		skipped = append(skipped, retained.RetainedTables()...)
	}

	rows, _ := tx.Query(ctx,
		`SELECT t.relname, coalesce((
				SELECT array_agg(a.attname::text ORDER BY array_position(i.indkey::int2[], a.attnum))
				FROM pg_index i JOIN pg_attribute a ON a.attrelid = i.indrelid AND a.attnum = ANY(i.indkey)
				WHERE i.indrelid = t.oid AND i.indisprimary
			), '{}')
		FROM pg_class t
		WHERE t.relnamespace = to_regnamespace(quote_ident($1)) AND t.relkind IN ('r', 'p') AND NOT t.relispartition
			AND t.relname <> ALL($2)
		ORDER BY 1`, schema, skipped)
	tables, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (*table, error) {
		found := &table{}
		err := row.Scan(&found.name, &found.key)
		found.from = pgx.Identifier{schema, found.name}.Sanitize()
		return found, err
	})
	if err != nil {
		return nil, err
	}

	for _, t := range tables {
		if err := t.readColumns(ctx, tx); err != nil {
			return nil, err
		}
	}

	return tables, nil
}

// readColumns sets t.columns.
func (t *table) readColumns(ctx context.Context, tx pgx.Tx) error {
	const unnamed = ""
	statement, err := tx.Conn().PgConn().Prepare(ctx, unnamed, fmt.Sprintf("SELECT * FROM %s source", t.from), nil)
	if err != nil {
		return err
	}

	for _, field := range statement.Fields {
		found := column{
			name:       field.Name,
			isNumeric:  slices.Contains(numericTypes, field.DataTypeOID),
			expression: quote(field.Name),
		}
		const sql = `SELECT format_type($1::bigint::oid, $2::int)`
		if err := tx.QueryRow(ctx, sql, field.DataTypeOID, field.TypeModifier).Scan(&found.sqlType); err != nil {
			return err
		}

		t.columns = append(t.columns, found)
	}

	return nil
}

// column returns the column with a name, and false if there is none.
func (t *table) column(name string) (column, bool) {
	i := slices.IndexFunc(t.columns, func(c column) bool { return c.name == name })
	if i < 0 {
		return column{}, false
	}

	return t.columns[i], true
}

// columnsNamedIn returns the names of the columns that a list has as "column" or as "table.column". A table of
// tenants also has the name that its migration has given it.
func (t *table) columnsNamedIn(names []string) (found []string) {
	for _, c := range t.columns {
		forms := []string{c.name, t.name + "." + c.name, strings.TrimPrefix(t.name, "all_") + "." + c.name}
		if slices.ContainsFunc(forms, func(form string) bool { return slices.Contains(names, form) }) {
			found = append(found, c.name)
		}
	}

	return found
}

// omit leaves out columns. A table that loses a part of its key has none.
func (t *table) omit(names []string) {
	t.columns = slices.DeleteFunc(t.columns, func(c column) bool { return slices.Contains(names, c.name) })
	if slices.ContainsFunc(t.key, func(name string) bool { return slices.Contains(names, name) }) {
		t.key = nil
	}
}
