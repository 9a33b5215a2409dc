package service

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/query"
)

// Operation is a query.Spec with its Go type erased, as the API serves it.
type Operation struct {
	// Path, Model, Relations, Public, Summary and Params are copied from the query.Spec, which documents them.
	Path      string
	Model     string
	Relations map[string]string
	Public    bool
	Summary   string
	Params    map[string]string
	// Type is the type of the response.
	Type reflect.Type
	// SchemaVersions contains the schema version of each of the program's read models, by name.
	SchemaVersions map[string]int
	// Views contains the views of the history and of all of the program's read models, by name.
	Views map[string]View
	// handle calls the Spec's Handle. It is nil if the Spec has none.
	handle func(context.Context, *query.Request) (any, error)
}

// View is an SQL view that shows a table of a read model.
type View struct{ Model, Table string }

// OperationOf returns the Spec with its Go type erased.
func OperationOf[T any](spec query.Spec[T]) Operation {
	operation := Operation{
		Path:      spec.Path,
		Model:     spec.Model,
		Relations: spec.Relations,
		Public:    spec.Public,
		Summary:   spec.Summary,
		Params:    spec.Params,
		Type:      reflect.TypeFor[T](),
	}
	if spec.Handle != nil {
		operation.handle = func(ctx context.Context, r *query.Request) (any, error) { return spec.Handle(ctx, r) }
	}

	return operation
}

// HasHandler reports whether the Spec has a Handle.
func (o Operation) HasHandler() bool { return o.handle != nil }

// userPlaceholder matches the caller's ID in the conditions of query.Spec.Relations.
var userPlaceholder = regexp.MustCompile(`\$user\b`)

// RelationNames returns the relations that the handler applies, sorted.
func (o Operation) RelationNames() []string { return slices.Sorted(maps.Keys(o.Relations)) }

// CheckRelations verifies the Spec's Relations. Errors wrap event.ErrConfig.
func (o Operation) CheckRelations() error {
	for _, name := range slices.Sorted(maps.Keys(o.Relations)) {
		if !userPlaceholder.MatchString(o.Relations[name]) {
			return fmt.Errorf("%w: the query %s: the condition for the relation %q must contain $user, as in %q",
				event.ErrConfig, o.Path, name, name+" = $user")
		}
	}

	return nil
}

// Restrict sets the request's Scope, which tells the handler which rows to return. It returns the scope of these rows,
// which is the part of the caller's scope that the handler can apply.
func (o Operation) Restrict(r *query.Request, scope policy.Scope) policy.Scope {
	// The ID is in a setting instead of the statement, so that all users share one prepared statement.
	scope = scope.Narrow(func(relation string) bool { return o.Relations[relation] != "" })
	r.Scope = scope.SQL(func(relation string) string {
		return userPlaceholder.ReplaceAllLiteralString(o.Relations[relation], "current_setting('cqrsflow.user')")
	})
	return scope
}

// readOnlyTransaction is the SQLSTATE for a statement that writes in a read-only transaction.
const readOnlyTransaction = "25006"

// Run calls the handler in a read-only transaction, which it stores in r.Tx. In this transaction, the views contain
// only the rows of r.Tenant.
//
// A missing table or column is temporary while a read model does not have the program's schema version. The error then
// wraps event.ErrUnavailable. Otherwise it is a mistake in the query, and has no category.
func (o Operation) Run(ctx context.Context, pool pg.DB, r *query.Request) (any, error) {
	action := "run the query " + o.Path
	response, err := o.runOnce(ctx, pool, r)
	if pg.SQLState(err) == readOnlyTransaction {
		// The error is not wrapped, because its SQLSTATE would otherwise be taken for a database that is read-only.
		return nil, fmt.Errorf("%s: %s; a query must not write", action, err.Error())
	}
	if !readstore.IsUndefined(err) {
		return response, readstore.StoreError(ctx, action, err)
	}

	isCurrent, checkErr := o.areModelsCurrent(ctx, pool)
	if checkErr != nil {
		return nil, readstore.StoreError(ctx, action, checkErr)
	}
	if !isCurrent {
		return nil, fmt.Errorf("%s: %w: a read model is being rebuilt: %w", action, event.ErrUnavailable, err)
	}

	response, err = o.runOnce(ctx, pool, r) // a rebuild may have finished since the first attempt
	if readstore.IsUndefined(err) {
		return nil, fmt.Errorf("%s: %w; a query sees only views, so check its SQL, and the field Views of the "+
			"projection %s", action, err, o.Model)
	}

	return response, readstore.StoreError(ctx, action, err)
}

// RunWithoutTx calls the handler of a query that reads a search index. A slow search thus occupies no connection.
func (o Operation) RunWithoutTx(ctx context.Context, r *query.Request) (any, error) {
	return o.handle(ctx, r)
}

// areModelsCurrent reports whether the views show the query's read model, and no read model in another schema version
// than the program's. A query can join several read models.
func (o Operation) areModelsCurrent(ctx context.Context, pool pg.DB) (bool, error) {
	rows, _ := pool.Query(ctx, `SELECT consumer, schema_version
		FROM {meta}.versions JOIN {meta}.consumers USING (consumer) WHERE state = 'active' AND NOT withdrawn`)
	active := map[string]int{}
	var model string
	var schemaVersion int
	_, err := pgx.ForEachRow(rows, []any{&model, &schemaVersion}, func() error {
		active[model] = schemaVersion
		return nil
	})
	if err != nil {
		return false, err
	}

	for name, want := range o.SchemaVersions {
		if got, isActive := active[name]; !isActive || got != want {
			return false, nil
		}
	}

	_, isActive := active[o.Model]
	return isActive, nil
}

// runOnce calls the handler in one transaction.
func (o Operation) runOnce(ctx context.Context, pool pg.DB, r *query.Request) (response any, err error) {
	// Put the schema of the views first in the search path, so that the handler can use unqualified names.
	begin := pool.SQL(`BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY;
		SELECT set_config('search_path', concat_ws(', ', '{views}', nullif(current_setting('search_path'), '')), true)`)
	if r.Tenant != "" {
		if err := event.CheckTenant(r.Tenant); err != nil { // a valid tenant needs no escaping
			return nil, err
		}

		begin += `, set_config('cqrsflow.tenant', '` + r.Tenant + `', true)`
	}

	if len(o.Relations) > 0 && event.CheckStreamID(r.Principal.ID) == nil { // a valid ID needs no escaping
		begin += `, set_config('cqrsflow.user', '` + r.Principal.ID + `', true)`
	}

	err = pgx.BeginTxFunc(ctx, pool, pgx.TxOptions{BeginQuery: begin}, func(tx pgx.Tx) error {
		response, err = o.handleIn(ctx, tx, pool.Names, r)
		if err != nil && ctx.Err() != nil { // readstore.StoreError takes the context's own error for one of the pool.
			return fmt.Errorf("handler: %w", err)
		}

		return err
	})
	return response, err
}

// handleIn calls the handler in a transaction. It fails if a statement can read the rows of other users or tenants.
func (o Operation) handleIn(ctx context.Context, tx pgx.Tx, schemas pg.Names, r *query.Request) (any, error) {
	limits := restriction{hasTenant: r.Tenant != "", model: o.Model, views: o.Views, schemas: schemas}
	if r.Scope != "true" {
		limits.scope = r.Scope
	}

	checked := checkedTx{Tx: tx, restriction: limits, findings: &findings{}}
	r.Tx = checked
	response, err := o.handle(ctx, r)
	if len(checked.mistakes) > 0 { // The handler's error is withheld too, because it can quote a row.
		return nil, checked.mistakes[0]
	}

	return response, err
}
