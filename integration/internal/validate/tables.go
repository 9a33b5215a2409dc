package validate

import (
	"context"

	"github.com/jackc/pgx/v5"
)

// Table is a table or a materialized view.
type Table struct {
	// Name includes the schema, and is quoted for SQL.
	Schema, Name string
	// Content is the text of all rows.
	Content string
}

// DumpTables returns all tables of a database, except PostgreSQL's own, so that a test can search them for a text.
func DumpTables(ctx context.Context, conn *pgx.Conn) ([]Table, error) {
	rows, _ := conn.Query(ctx, `
		SELECT n.nspname, format('%I.%I', n.nspname, c.relname), ''
		FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
		WHERE c.relkind IN ('r', 'm') AND n.nspname NOT IN ('pg_catalog', 'information_schema')`)
	tables, err := pgx.CollectRows(rows, pgx.RowToStructByPos[Table])
	if err != nil {
		return nil, err
	}

	for i, table := range tables {
		sql := `SELECT coalesce(string_agg(r::text, ' '), '') FROM ` + table.Name + ` r`
		if err := conn.QueryRow(ctx, sql).Scan(&tables[i].Content); err != nil {
			return nil, err
		}
	}

	return tables, nil
}
