package pg

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
)

// Mark returns the comment that marks a schema or a view as owned by this system. A note may follow the mark. The mark
// contains the exact prefix, because prefixes such as "shop.eu" and "shop-eu" result in the same schema names.
func (n Names) Mark() string { return "owned by cqrsflow, prefix " + n.prefix() + ";" }

// MarkOf returns the comment with a note, such as the name of the read model to which a view belongs.
func (n Names) MarkOf(note string) string { return n.Mark() + " " + note }

// maxNameBytes is the longest identifier in bytes. PostgreSQL truncates longer ones, so two versions of a read model
// could end up in the same schema.
const maxNameBytes = 63

// Querier is a connection, a pool or a transaction.
type Querier interface {
	QueryRow(ctx context.Context, statement string, args ...any) pgx.Row
}

// Note returns the text that follows the mark in a schema's comment, and whether the schema exists. If it exists
// without the mark, the error wraps event.ErrConfig.
func (n Names) Note(ctx context.Context, querier Querier, schema string) (note string, exists bool, err error) {
	if len(schema) > maxNameBytes {
		return "", false,
			fmt.Errorf("%w: the name of the PostgreSQL schema %s has %d characters, and at most %d are possible: "+
				"shorten the prefix (CQRSFLOW_PREFIX) or the name of the read model",
				event.ErrConfig, schema, len(schema), maxNameBytes)
	}

	err = querier.QueryRow(ctx,
		`SELECT coalesce(obj_description(oid, 'pg_namespace'), '') FROM pg_namespace WHERE nspname = $1`, schema).
		Scan(&note)
	if errors.Is(err, pgx.ErrNoRows) {
		return "", false, nil
	}
	if err != nil {
		return "", false, fmt.Errorf("look for the schema %s: %w", schema, err)
	}

	note, ours := strings.CutPrefix(note, n.Mark())
	if !ours {
		return "", true, n.NameConflict("the schema " + schema)
	}

	return strings.TrimSpace(note), true, nil
}

// NameConflict returns the error for an object that has a name which this system needs, but lacks the system's mark.
// The error wraps event.ErrConfig.
func (n Names) NameConflict(object string) error {
	return fmt.Errorf("%w: PostgreSQL has %s, which does not belong to this system (its comment does not begin with "+
		"%q); rename it, or use another prefix (CQRSFLOW_PREFIX) or database", event.ErrConfig, object, n.Mark())
}

// Comment returns the statement that sets the comment of an object, such as "SCHEMA x", to the mark followed by the
// note.
func (n Names) Comment(object, note string) string {
	return "COMMENT ON " + object + " IS '" + strings.ReplaceAll(strings.TrimSpace(n.Mark()+" "+note), "'", "''") + "'"
}

// Create creates and marks a schema, unless this system already owns it. If the schema exists without the system's
// mark, the error wraps event.ErrConfig.
func (n Names) Create(ctx context.Context, conn *pgx.Conn, schema string) error {
	if _, exists, err := n.Note(ctx, conn, schema); err != nil || exists {
		return err
	}

	object := "SCHEMA " + pgx.Identifier{schema}.Sanitize()
	if _, err := conn.Exec(ctx, "CREATE "+object+"; "+n.Comment(object, "")); err != nil { // in one transaction
		return fmt.Errorf("create the schema %s: %w", schema, err)
	}

	return nil
}

// dependents lists the objects outside a schema that DROP SCHEMA … CASCADE would also drop, except for this system's
// views. These objects are views, including views on other views, and all objects that refer to one of these relations
// or to a type or function of the schema.
const dependents = `WITH RECURSIVE affected (class, id) AS (
		SELECT classid, objid FROM pg_depend
		WHERE refclassid = 'pg_namespace'::regclass AND refobjid = to_regnamespace(quote_ident($1))
		UNION
		SELECT CASE WHEN r.oid IS NULL THEN d.classid ELSE 'pg_class'::regclass::oid END, coalesce(r.ev_class, d.objid)
		FROM affected JOIN pg_depend d ON (d.refclassid, d.refobjid) = (affected.class, affected.id)
			LEFT JOIN pg_rewrite r ON d.classid = 'pg_rewrite'::regclass AND r.oid = d.objid
	)
	SELECT coalesce(string_agg(o.type || ' ' || o.identity, ', ' ORDER BY o.identity), '')
	FROM affected, pg_identify_object(class, id, 0) AS o
	WHERE o.schema NOT IN (quote_ident($1), 'pg_toast') AND o.type <> 'type'
		AND NOT starts_with(coalesce(obj_description(id, 'pg_class'), ''), $2)`

// Drop drops a schema of this system with all its contents, if the schema exists. It drops nothing, and returns an
// error that wraps event.ErrConfig, if the schema lacks the system's mark, if it contains a table that no migration
// created, or if an external view or foreign key depends on it.
func (n Names) Drop(ctx context.Context, tx pgx.Tx, schema string) error {
	if _, exists, err := n.Note(ctx, tx, schema); err != nil || !exists {
		return err
	}

	var others string
	if err := tx.QueryRow(ctx, dependents, schema, n.Mark()).Scan(&others); err != nil {
		return fmt.Errorf("find the objects that depend on the schema %s: %w", schema, err)
	}

	if others != "" {
		return fmt.Errorf("%w: cannot drop the PostgreSQL schema %s, because other objects depend on it: %s; drop "+
			"them first. Objects that use the views in %s survive a rebuild, but not the removal of the projection",
			event.ErrConfig, schema, others, n.Views())
	}

	foreign, err := ForeignRelations(ctx, tx, schema)
	if err != nil {
		return err
	}

	if len(foreign) > 0 {
		return fmt.Errorf("%w: cannot drop the PostgreSQL schema %s, because it contains objects that "+
			"no migration has created: %s; move them to another schema, or drop them",
			event.ErrConfig, schema, strings.Join(foreign, ", "))
	}

	_, err = tx.Exec(ctx, "DROP SCHEMA "+pgx.Identifier{schema}.Sanitize()+" CASCADE")
	return err
}
