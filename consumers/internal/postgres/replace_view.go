package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// replaceView creates or replaces the view with the quoted name. What others have built on the view survives, or the
// error wraps event.ErrConfig and names it.
//
// PostgreSQL replaces a view in place only if new columns come last. So a view with other changes is created again.
// If other objects prevent that, its columns keep their order instead.
func replaceView(ctx context.Context, tx pgx.Tx, name, query string) error {
	var options string // such as security_barrier, which a replacement would reset
	err := tx.QueryRow(ctx, `SELECT coalesce((SELECT ' WITH (' || array_to_string(reloptions, ', ') || ')'
		FROM pg_class WHERE oid = to_regclass($1)), '')`, name).Scan(&options)
	if err != nil {
		return err
	}

	create := "CREATE OR REPLACE VIEW " + name + options + " AS "
	err = inSavepoint(ctx, tx, create+query)
	if pg.SQLState(err) != codeInvalidTableDefinition { // this code means that the columns differ
		return err
	}

	dependents, err := recreateView(ctx, tx, name, create+query)
	if err != nil || dependents == "" {
		return err
	}

	columns, err := inFormerOrder(ctx, tx, name, query)
	if err != nil {
		return err
	}

	err = inSavepoint(ctx, tx, create+"SELECT "+strings.Join(columns, ", ")+" FROM ("+query+") AS reordered")
	if code := pg.SQLState(err); code == codeInvalidTableDefinition || code == codeUndefinedColumn {
		return fmt.Errorf("%w: this release removes or changes a column (%w), but %s; keep the column, or drop these "+
			"objects while the previous release runs, and create them again afterwards", event.ErrConfig, err,
			dependents)
	}

	return err
}

// inSavepoint runs a statement whose failure does not abort the transaction.
func inSavepoint(ctx context.Context, tx pgx.Tx, statement string) error {
	return pgx.BeginFunc(ctx, tx, func(savepoint pgx.Tx) error {
		_, err := savepoint.Exec(ctx, statement)
		return err
	})
}

// selectAttached describes the triggers and rules of the view $1, which DROP VIEW would remove without a warning.
const selectAttached = `SELECT coalesce(string_agg(object || ' depends on the view', '; '), '') FROM (
		SELECT 'trigger ' || tgname FROM pg_trigger WHERE tgrelid = to_regclass($1)
		UNION ALL
		SELECT 'rule ' || rulename FROM pg_rewrite WHERE ev_class = to_regclass($1) AND rulename <> '_RETURN'
	) AS attached (object)`

// selectRestoration selects the statements that restore the owner, the privileges and the comments of the view $1.
const selectRestoration = `
	SELECT format('ALTER VIEW %s OWNER TO %s', $1::text, relowner::regrole) FROM pg_class WHERE oid = to_regclass($1)
	UNION ALL
	SELECT format('GRANT %s %s ON %s TO %s %s', privilege_type, columns, $1,
		CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END,
		CASE WHEN is_grantable THEN 'WITH GRANT OPTION' END)
	FROM (
		SELECT '', relacl FROM pg_class WHERE oid = to_regclass($1)
		UNION ALL
		SELECT format('(%I)', attname), attacl FROM pg_attribute WHERE attrelid = to_regclass($1)
	) AS granted (columns, acl), aclexplode(acl)
	UNION ALL
	SELECT format('COMMENT ON COLUMN %s.%I IS %L', $1, attname, col_description(attrelid, attnum))
	FROM pg_attribute WHERE attrelid = to_regclass($1) AND col_description(attrelid, attnum) IS NOT NULL`

// recreateView drops a view, and runs create. If other objects depend on the view, it only describes them.
func recreateView(ctx context.Context, tx pgx.Tx, name, create string) (dependents string, err error) {
	if err := tx.QueryRow(ctx, selectAttached, name).Scan(&dependents); err != nil || dependents != "" {
		return dependents, err
	}

	rows, _ := tx.Query(ctx, selectRestoration, name)
	restoration, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		return "", err
	}

	err = inSavepoint(ctx, tx, "DROP VIEW "+name+"; "+create)
	if refusal, ok := errors.AsType[*pgconn.PgError](err); ok && refusal.Code == codeDependentObjects {
		return strings.ReplaceAll(cmp.Or(refusal.Detail, refusal.Message), "\n", "; "), nil
	}
	if err != nil {
		return "", err
	}

	for _, statement := range restoration {
		err := inSavepoint(ctx, tx, statement)
		if isRemovedColumn := pg.SQLState(err) == codeUndefinedColumn; err != nil && !isRemovedColumn {
			return "", fmt.Errorf("%s: %w", statement, err)
		}
	}

	return "", nil
}

// inFormerOrder returns the quoted columns of a view, followed by those that only a query has.
func inFormerOrder(ctx context.Context, tx pgx.Tx, view, query string) (columns []string, err error) {
	const unnamed = ""
	both, err := tx.Conn().PgConn().Prepare(ctx, unnamed, "SELECT * FROM "+view+", ("+query+") AS replacement", nil)
	if err != nil {
		return nil, err
	}

	for _, field := range both.Fields {
		if !slices.Contains(columns, quote(field.Name)) {
			columns = append(columns, quote(field.Name))
		}
	}

	return columns, nil
}
