package sqlviews

import (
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

// codeRefused is the SQLSTATE with which the function guard refuses a read model. Package postgres creates it.
const codeRefused = "CQ003"

// The SQLSTATEs for a missing function, type and schema.
const (
	codeUndefinedFunction = "42883"
	codeUndefinedObject   = "42704"
	codeInvalidSchemaName = "3F000"
)

// Refusal is the failure of a statement at the guard of a plain view.
type Refusal struct{ Model, View string }

// RefusalIn returns the Refusal that has caused an error, if any.
func RefusalIn(err error) (Refusal, bool) {
	cause, ok := errors.AsType[*pgconn.PgError](err)
	if !ok || cause.Code != codeRefused {
		return Refusal{}, false
	}

	return Refusal{Model: cause.SchemaName, View: cause.TableName}, true
}

// plainView is a view in the schema <prefix>_views.
type plainView struct {
	Name string
	// Definition is the view's query, and Options its WITH clause, which a replacement would reset.
	Definition, Options string
	IsGuarded           bool
	// HasAllTenants is true if the name of the view, or of the table that it shows, begins with all_.
	HasAllTenants bool
}

// plainViews returns the plain views of a read model. A withdrawn read model has none, because its views always fail.
func plainViews(ctx context.Context, tx pgx.Tx, names pg.Names, model string) ([]plainView, error) {
	rows, _ := tx.Query(ctx, names.SQL(`SELECT relname, rtrim(pg_get_viewdef(v.oid), ';'),
			coalesce(' WITH (' || array_to_string(reloptions, ', ') || ')', ''),
			EXISTS (SELECT FROM pg_depend d WHERE (d.classid, d.objid) = (r.tableoid, r.oid)
				AND d.refclassid = 'pg_proc'::regclass AND d.refobjid = '{meta}.guard'::regproc),
			starts_with(relname, 'all_') OR EXISTS (
				SELECT FROM pg_depend d JOIN pg_class t ON (d.refclassid, d.refobjid) = (t.tableoid, t.oid)
				WHERE (d.classid, d.objid) = (r.tableoid, r.oid) AND starts_with(t.relname, 'all_'))
		FROM pg_class v JOIN pg_rewrite r ON r.ev_class = v.oid AND r.rulename = '_RETURN'
		WHERE relnamespace = to_regnamespace(quote_ident($1)) AND relkind = 'v'
			AND obj_description(v.oid, 'pg_class') = $2
			AND NOT (SELECT withdrawn FROM {meta}.consumers WHERE consumer = $3)
		ORDER BY 1`), names.Views(), names.MarkOf(model), model)
	return pgx.CollectRows(rows, pgx.RowToStructByPos[plainView])
}

// lock excludes the other transactions that change the versions, the views or the filters of a read model.
func lock(ctx context.Context, tx pgx.Tx, names pg.Names, model string) error {
	_, err := tx.Exec(ctx, names.SQL(`SELECT FROM {meta}.consumers WHERE consumer = $1 FOR UPDATE`), model)
	return err
}

// Guard adds the guard to the plain views of a read model that lack it. If there are any, it also drops the filters,
// which are copies of earlier views. Call it in each transaction that replaces a view.
func Guard(ctx context.Context, tx pgx.Tx, names pg.Names, model string) error {
	unguarded := func() ([]plainView, error) {
		views, err := plainViews(ctx, tx, names, model)
		return slices.DeleteFunc(views, func(view plainView) bool { return view.IsGuarded }), err
	}
	if views, err := unguarded(); err != nil || len(views) == 0 { // This usual case must not wait for a switch.
		return err
	}
	if err := lock(ctx, tx, names, model); err != nil {
		return err
	}

	views, err := unguarded()
	if err != nil {
		return err
	}

	for _, view := range views {
		// The first condition spares all other readers the call of a function.
		statement := "CREATE OR REPLACE VIEW " + pgx.Identifier{names.Views(), view.Name}.Sanitize() + view.Options +
			" AS " + view.Definition + " WHERE " + isNoCustomQuery + " OR " + view.guard(names, "'"+model+"'")
		if _, err := tx.Exec(ctx, statement); err != nil {
			return fmt.Errorf("guard the view %s: %w", view.Name, err)
		}
	}

	return DropFilters(ctx, tx, names, model)
}

// sealOf returns the quoted name of the domain that exists while the views of a read model are known to have guards.
func sealOf(names pg.Names, model string) string {
	return `"` + names.Meta() + `"."` + model + `_is_guarded"`
}

// seal guards the views of a locked read model, and creates its seal.
func seal(ctx context.Context, tx pgx.Tx, names pg.Names, model string) error {
	err := Guard(ctx, tx, names, model)
	if pg.SQLState(err) == codeUndefinedFunction {
		return fmt.Errorf("%w: the views cannot restrict callers until `cqrsflow migrate` or the role project of this "+
			"release has run", event.ErrUnavailable)
	}
	if err != nil {
		return err
	}

	_, err = tx.Exec(ctx, fmt.Sprintf("DROP DOMAIN IF EXISTS %s; CREATE DOMAIN %[1]s AS boolean", sealOf(names, model)))
	return err
}

const isNoCustomQuery = `coalesce(current_setting('cqrsflow.readable', true), '') = ''`

// guard returns the call of the guard. model is an SQL expression. The names need no escaping, because
// readmodel.CheckModel allows only identifiers.
func (v plainView) guard(names pg.Names, model string) string {
	return fmt.Sprintf(`"%s".guard(%s, '%s', %t)`, names.Meta(), model, v.Name, v.HasAllTenants)
}

// withoutGuard returns the query of a guarded view without its last clause, which Guard has added.
func (v plainView) withoutGuard() string {
	query, _, _ := strings.CutLast(v.Definition, "WHERE")
	return query
}
