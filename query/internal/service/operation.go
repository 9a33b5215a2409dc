package service

import (
	"context"
	"fmt"
	"maps"
	"reflect"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/sqlviews"
	"github.com/cqrsflow/cqrsflow/query"
)

// Operation is a query.Spec with its Go type erased, as the API serves it.
type Operation struct {
	// These fields are copied from the query.Spec, which documents them.
	Path      string
	Model     string
	Joins     []string
	Relations []string
	Public    bool
	Summary   string
	Params    map[string]string
	// Type is the type of the response.
	Type reflect.Type
	// SchemaVersions contains the schema version of each of the program's read models, by name.
	SchemaVersions map[string]int
	// handle calls the Spec's Handle. It is nil if the Spec has none.
	handle func(context.Context, *query.Request) (any, error)
}

// OperationOf returns the Spec with its Go type erased.
func OperationOf[T any](spec query.Spec[T]) Operation {
	operation := Operation{
		Path:      spec.Path,
		Model:     spec.Model,
		Joins:     spec.Joins,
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

// readOnlyTransaction is the SQLSTATE for a statement that writes in a read-only transaction.
const readOnlyTransaction = "25006"

// Run calls the handler in a read-only transaction. In this transaction, the views contain
// only the caller's rows.
//
// A missing table or column is temporary while a read model does not have the program's schema version. The error then
// wraps event.ErrUnavailable. Otherwise it is a mistake in the query, and has no category.
func (o Operation) Run(ctx context.Context, pool pg.DB, caller sqlviews.Caller, r *query.Request) (any, error) {
	action := "run the query " + o.Path
	response, err := o.runOnce(ctx, pool, caller, r)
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

	response, err = o.runOnce(ctx, pool, caller, r) // a rebuild may have finished since the first attempt
	if readstore.IsUndefined(err) {
		return nil, fmt.Errorf("%s: %w; a query sees only views, so check its SQL, and the field SQLViews of the "+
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
func (o Operation) runOnce(
	ctx context.Context, pool pg.DB, caller sqlviews.Caller, r *query.Request,
) (response any, err error) {
	err = caller.Read(ctx, pool, func(tx pgx.Tx) (err error) {
		own := *r // The handler may change its request.
		own.Tx = tx
		own.Path = maps.Clone(r.Path)
		own.Params = maps.Clone(r.Params)
		response, err = o.handle(ctx, &own)
		if err != nil && ctx.Err() != nil { // readstore.StoreError takes the context's own error for one of the pool.
			return fmt.Errorf("handler: %w", err)
		}

		return err
	})
	if err != nil {
		return nil, err
	}

	return response, nil
}
