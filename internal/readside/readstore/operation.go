package readstore

import (
	"context"
	"fmt"
	"reflect"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgerror"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgschema"
	"github.com/cqrsflow/cqrsflow/query"
)

// Operation is a query.Spec with its Go type erased, as the API serves it.
type Operation struct {
	// Path, Model, Owned, Summary and Params are copied from the query.Spec, which documents them.
	Path    string
	Model   string
	Owned   bool
	Summary string
	Params  map[string]string
	// Type is the type of the response.
	Type reflect.Type
	// handle calls the Spec's Handle. It is nil if the Spec has none.
	handle func(context.Context, *query.Request) (any, error)
}

// OperationOf returns the Spec with its Go type erased.
func OperationOf[T any](spec query.Spec[T]) Operation {
	operation := Operation{
		Path:    spec.Path,
		Model:   spec.Model,
		Owned:   spec.Owned,
		Summary: spec.Summary,
		Params:  spec.Params,
		Type:    reflect.TypeFor[T](),
	}
	if spec.Handle != nil {
		operation.handle = func(ctx context.Context, r *query.Request) (any, error) { return spec.Handle(ctx, r) }
	}

	return operation
}

// HasHandler reports whether the Spec has a Handle.
func (o Operation) HasHandler() bool { return o.handle != nil }

// Run calls the handler in a read-only transaction, which it stores in r.Tx. In this transaction, the views contain
// only the rows of r.Tenant.
func (o Operation) Run(ctx context.Context, pool pgschema.DB, r *query.Request) (response any, err error) {
	// Put the schema of the views first in the search path, so that the handler can use unqualified names.
	begin := pool.SQL(`BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY;
		SELECT set_config('search_path', concat_ws(', ', '{views}', nullif(current_setting('search_path'), '')), true)`)
	if r.Tenant != "" {
		if err := event.CheckTenant(r.Tenant); err != nil { // a valid tenant needs no escaping
			return nil, err
		}

		begin += `, set_config('cqrsflow.tenant', '` + r.Tenant + `', true)`
	}

	err = pgx.BeginTxFunc(ctx, pool, pgx.TxOptions{BeginQuery: begin}, func(tx pgx.Tx) error {
		r.Tx = tx
		response, err = o.handle(ctx, r)
		return err
	})
	if pgerror.Code(err) == undefinedColumn {
		err = fmt.Errorf("%w: the read model %s may be being rebuilt: %w", event.ErrUnavailable, o.Model, err)
	}

	return response, StoreError(ctx, "run the query "+o.Path, err)
}
