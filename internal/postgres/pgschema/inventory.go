package pgschema

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
)

// Migrations is the table in which a schema records the migrations that have been applied to it. Its comment is the
// schema's inventory: a JSON array with the names of the tables and views that these have created. Their own comments
// belong to whoever wrote the migrations.
const Migrations = "migrations"

// relations selects the tables and views of the schema $1. Partitions belong to their table, whoever has created them.
const relations = `FROM pg_class WHERE relnamespace = to_regnamespace(quote_ident($1)) AND relkind IN ('r', 'p', 'v', 'm', 'f') AND NOT relispartition`

// ForeignRelations returns the tables and views of a schema that are not in its inventory. A schema without one has
// none.
func ForeignRelations(ctx context.Context, q Querier, schema string) (names []string, err error) {
	err = q.QueryRow(ctx, `SELECT coalesce(array_agg(relname::text ORDER BY relname), '{}') `+relations+`
		AND NOT obj_description(to_regclass(format('%I.%I', $1::text, $2::text)), 'pg_class')::jsonb ? relname::text`,
		schema, Migrations).Scan(&names)
	if err != nil {
		return nil, fmt.Errorf("list the tables of the schema %s: %w", schema, err)
	}

	return names, nil
}

// UpdateInventory runs migrate, and adds what that has created to the schema's inventory. Meanwhile the schema has
// none, so that after a crash the new tables do not count as somebody else's.
func UpdateInventory(ctx context.Context, conn *pgx.Conn, schema string, migrate func() error) error {
	strays, err := ForeignRelations(ctx, conn, schema)
	if err != nil {
		return err
	}

	comment := "COMMENT ON TABLE " + pgx.Identifier{schema, Migrations}.Sanitize() + " IS "
	if _, err := conn.Exec(ctx, comment+"NULL"); err != nil {
		return err
	}

	failed := migrate() // earlier migrations may have succeeded
	var list string
	err = conn.QueryRow(ctx, `SELECT quote_literal(jsonb_agg(relname)) `+relations+` AND relname <> ALL ($2)`, schema,
		strays).Scan(&list)
	if err == nil {
		_, err = conn.Exec(ctx, comment+list)
	}
	if failed != nil {
		return failed
	}

	return err
}
