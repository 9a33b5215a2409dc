package pg

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
)

// Migrations is the table in which a schema records its applied migrations. The table's comment is the schema's
// inventory: a JSON array with the names of the tables and views that the migrations have created. The tables and views
// are not marked individually, because their comments belong to the author of the migrations.
const Migrations = "migrations"

// relations selects the tables and views of the schema $1. It leaves out partitions, because they count as a part of
// their table, even if no migration has created them.
const relations = `FROM pg_class WHERE relnamespace = to_regnamespace(quote_ident($1))
	AND relkind IN ('r', 'p', 'v', 'm', 'f') AND NOT relispartition`

// ForeignRelations returns the tables and views of a schema that no migration has created, that is, those that are not
// in the schema's inventory (see Migrations). The result is empty if the schema has no inventory.
func ForeignRelations(ctx context.Context, q Querier, schema string) (names []string, err error) {
	err = q.QueryRow(ctx, `SELECT coalesce(array_agg(relname::text ORDER BY relname), '{}') `+relations+`
		AND NOT obj_description(to_regclass(format('%I.%I', $1::text, $2::text)), 'pg_class')::jsonb ? relname::text`,
		schema, Migrations).Scan(&names)
	if err != nil {
		return nil, fmt.Errorf("list the tables of the schema %s: %w", schema, err)
	}

	return names, nil
}

// UpdateInventory calls migrate, and adds the new tables and views to the schema's inventory. The inventory is removed
// during the call, because after a crash an outdated inventory would make ForeignRelations report the new tables.
func UpdateInventory(ctx context.Context, conn *pgx.Conn, schema string, migrate func() error) error {
	foreign, err := ForeignRelations(ctx, conn, schema)
	if err != nil {
		return err
	}

	commentPrefix := "COMMENT ON TABLE " + pgx.Identifier{schema, Migrations}.Sanitize() + " IS "
	if _, err := conn.Exec(ctx, commentPrefix+"NULL"); err != nil {
		return err
	}

	// The inventory is written even after a failure, because earlier migrations may have succeeded.
	migrateErr := migrate()
	writeErr := writeInventory(ctx, conn, schema, commentPrefix, foreign)
	if migrateErr != nil {
		return migrateErr
	}

	return writeErr
}

// writeInventory stores the names of all tables and views of a schema, except the foreign ones. commentPrefix is the
// COMMENT statement without its text.
func writeInventory(ctx context.Context, conn *pgx.Conn, schema, commentPrefix string, foreign []string) error {
	const query = `SELECT quote_literal(jsonb_agg(relname)) ` + relations + ` AND relname <> ALL ($2)`
	var inventory string
	if err := conn.QueryRow(ctx, query, schema, foreign).Scan(&inventory); err != nil {
		return err
	}

	_, err := conn.Exec(ctx, commentPrefix+inventory)
	return err
}
