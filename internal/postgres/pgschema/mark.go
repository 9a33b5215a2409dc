package pgschema

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
)

// Mark returns the comment that marks a schema or a view as this system's. A note for the owner's use may follow it. It
// has the exact prefix, because several prefixes can lead to the same name.
func (n Names) Mark() string { return "owned by cqrsflow, prefix " + n.prefix() + ";" }

// maxNameBytes is the longest identifier in bytes. PostgreSQL truncates longer ones, so two versions would share a
// schema.
const maxNameBytes = 63

// Querier is a connection, a pool or a transaction.
type Querier interface {
	QueryRow(ctx context.Context, statement string, args ...any) pgx.Row
}

// Note returns what follows the mark in a schema's comment, and whether the schema exists. If it exists without the
// mark, the error wraps event.ErrConfig.
func (n Names) Note(ctx context.Context, q Querier, schema string) (note string, exists bool, err error) {
	if len(schema) > maxNameBytes {
		return "", false,
			fmt.Errorf("%w: the name of the PostgreSQL schema %s has %d characters, and at most %d are possible: "+
				"shorten the prefix (CQRSFLOW_PREFIX) or the name of the read model",
				event.ErrConfig, schema, len(schema), maxNameBytes)
	}

	err = q.QueryRow(ctx,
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

// NameConflict returns the error for something that has a name which this system needs, but not its mark. It wraps
// event.ErrConfig.
func (n Names) NameConflict(what string) error {
	return fmt.Errorf("%w: PostgreSQL has %s, which does not belong to this system (its comment does not begin with "+
		"%q), so it is left alone: "+
		"rename it, or use another prefix (CQRSFLOW_PREFIX) or database", event.ErrConfig, what, n.Mark())
}

// Comment returns the statement that marks an object, such as "SCHEMA x", with a note.
func (n Names) Comment(object, note string) string {
	return "COMMENT ON " + object + " IS '" + strings.ReplaceAll(strings.TrimSpace(n.Mark()+" "+note), "'", "''") + "'"
}

// Create creates and marks a schema, unless this system has it already. If somebody else has it, the error wraps
// event.ErrConfig.
func (n Names) Create(ctx context.Context, conn *pgx.Conn, schema string) error {
	if _, exists, err := n.Note(ctx, conn, schema); err != nil || exists {
		return err
	}

	object := "SCHEMA " + pgx.Identifier{schema}.Sanitize()
	if _, err := conn.Exec(ctx, "CREATE "+object+"; "+n.Comment(object, "")); err != nil { // one transaction
		return fmt.Errorf("create the schema %s: %w", schema, err)
	}

	return nil
}

// dependents finds what DROP SCHEMA … CASCADE would take along outside the schema, without this system's own views:
// views, also those on top of other views, and whatever refers to one of these relations or to a type or function of
// the schema.
const dependents = `WITH RECURSIVE doomed (class, id) AS (
		SELECT classid, objid FROM pg_depend WHERE refclassid = 'pg_namespace'::regclass AND refobjid = to_regnamespace(quote_ident($1))
		UNION
		SELECT CASE WHEN r.oid IS NULL THEN d.classid ELSE 'pg_class'::regclass::oid END, coalesce(r.ev_class, d.objid)
		FROM doomed JOIN pg_depend d ON (d.refclassid, d.refobjid) = (doomed.class, doomed.id)
			LEFT JOIN pg_rewrite r ON d.classid = 'pg_rewrite'::regclass AND r.oid = d.objid
	)
	SELECT coalesce(string_agg(o.type || ' ' || o.identity, ', ' ORDER BY o.identity), '') FROM doomed, pg_identify_object(class, id, 0) AS o
	WHERE o.schema NOT IN (quote_ident($1), 'pg_toast') AND o.type <> 'type' AND NOT starts_with(coalesce(obj_description(id, 'pg_class'), ''), $2)`

// Drop drops a schema of this system with everything in it, if it exists. If it is somebody else's, or if somebody else
// has a table in it, or a view or a foreign key that depends on it, nothing is dropped, and the error wraps
// event.ErrConfig.
func (n Names) Drop(ctx context.Context, tx pgx.Tx, schema string) error {
	if _, exists, err := n.Note(ctx, tx, schema); err != nil || !exists {
		return err
	}

	var others string
	if err := tx.QueryRow(ctx, dependents, schema, n.Mark()).Scan(&others); err != nil {
		return fmt.Errorf("look for what depends on the schema %s: %w", schema, err)
	}

	if others != "" {
		return fmt.Errorf("%w: the PostgreSQL schema %s is not dropped, because this would go with it: %s; drop "+
			"that first. What is built on the views in %s outlasts a rebuild, but not the end of its read model",
			event.ErrConfig, schema, others, n.Views())
	}

	strays, err := ForeignRelations(ctx, tx, schema)
	if err != nil {
		return err
	}

	if len(strays) > 0 {
		return fmt.Errorf("%w: the PostgreSQL schema %s is not dropped, because it has what no migration has "+
			"created: %s; move that to another schema, or drop it",
			event.ErrConfig, schema, strings.Join(strays, ", "))
	}

	_, err = tx.Exec(ctx, "DROP SCHEMA "+pgx.Identifier{schema}.Sanitize()+" CASCADE")
	return err
}
