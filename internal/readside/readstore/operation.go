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
	Path    string
	Model   string
	Owned   bool
	Summary string
	Params  map[string]string
	// Type is the type of the answer.
	Type   reflect.Type
	answer func(context.Context, *query.Request) (any, error)
}

// OperationOf returns the Spec with its Go type erased.
func OperationOf[T any](s query.Spec[T]) Operation {
	o := Operation{
		Path:    s.Path,
		Model:   s.Model,
		Owned:   s.Owned,
		Summary: s.Summary,
		Params:  s.Params,
		Type:    reflect.TypeFor[T](),
	}
	if s.Handle != nil {
		o.answer = func(ctx context.Context, r *query.Request) (any, error) { return s.Handle(ctx, r) }
	}

	return o
}

// HasHandler reports whether the Spec has a Handle.
func (o Operation) HasHandler() bool { return o.answer != nil }

// Run sets the request's Tx, in which views have only the rows of its Tenant, and answers it.
func (o Operation) Run(ctx context.Context, pool pgschema.DB, r *query.Request) (answer any, err error) {
	begin := pool.SQL(`BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SELECT set_config('search_path', concat_ws(', ', '{views}', nullif(current_setting('search_path'), '')), true)`)
	if r.Tenant != "" {
		if err := event.CheckTenant(r.Tenant); err != nil { // so it needs no escaping
			return nil, err
		}

		begin += `, set_config('cqrsflow.tenant', '` + r.Tenant + `', true)`
	}

	err = pgx.BeginTxFunc(ctx, pool, pgx.TxOptions{BeginQuery: begin}, func(tx pgx.Tx) error {
		r.Tx = tx
		answer, err = o.answer(ctx, r)
		return err
	})
	if pgerror.Code(err) == undefinedColumn {
		err = fmt.Errorf("%w: the read model %s may be being rebuilt: %w", event.ErrUnavailable, o.Model, err)
	}

	return answer, StoreError(ctx, "answer "+o.Path, err)
}
