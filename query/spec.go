package query

import (
	"context"
	"fmt"
	"net/url"
	"reflect"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/pgfault"
	"github.com/cqrsflow/cqrsflow/internal/pgschema"
)

// Spec is a query over HTTP: a GET on a path of its own, answered from a read model with a T as JSON.
type Spec[T any] struct {
	// Path is the path of the request, such as "/v1/open-tickets" or "/v1/open-tickets/{customer}".
	Path string
	// Model is the name of the read model that is queried. A request with Cqrs-After waits for it, and policies permit the
	// query by the action "<model>.read".
	Model string
	// Owned declares that Answer returns only the rows of Request.Owner unless that is empty. Without it, callers who may
	// see only their own rows are refused.
	Owned bool
	// Summary is one sentence for the API's documentation; Params has one for each parameter that a request may have, by
	// name.
	Summary string
	Params  map[string]string
	// Answer reads the answer. Errors that wrap event.ErrMalformed or event.ErrInvalid are answered with 400 and their text,
	// so callers see it. Those that wrap event.ErrNotFound are answered with 404, event.ErrUnavailable with 503, and others
	// with 500.
	Answer func(ctx context.Context, r *Request) (T, error)
}

// Request is a request to a Spec.
type Request struct {
	// Tx is a read-only transaction. All its statements see the read models as they were at one moment. Their views
	// come first in its search path, so they need no schema.
	Tx pgx.Tx
	// Principal is the caller.
	Principal principal.Principal
	// Owner, unless it is empty, is the ID of the user whose rows are the only ones that the caller may see.
	Owner string
	// Path has the variables of the path, Params the query parameters, by name.
	Path   map[string]string
	Params url.Values
}

// Operation is a Spec with its Go type erased, as the API serves it.
type Operation struct {
	Path    string
	Model   string
	Owned   bool
	Summary string
	Params  map[string]string
	// Type is the type of the answer.
	Type   reflect.Type
	answer func(context.Context, *Request) (any, error)
}

// Operation returns the Spec with its Go type erased.
func (s Spec[T]) Operation() Operation {
	o := Operation{Path: s.Path, Model: s.Model, Owned: s.Owned, Summary: s.Summary, Params: s.Params, Type: reflect.TypeFor[T]()}
	if s.Answer != nil {
		o.answer = func(ctx context.Context, r *Request) (any, error) { return s.Answer(ctx, r) }
	}
	return o
}

// Answers reports whether the Spec has an Answer.
func (o Operation) Answers() bool { return o.answer != nil }

// Run sets the request's Tx and answers it.
func (o Operation) Run(ctx context.Context, pool pgschema.DB, r *Request) (answer any, err error) {
	begin := pool.SQL(`BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SELECT set_config('search_path', concat_ws(', ', '{views}', nullif(current_setting('search_path'), '')), true)`)
	err = pgx.BeginTxFunc(ctx, pool, pgx.TxOptions{BeginQuery: begin}, func(tx pgx.Tx) error {
		r.Tx = tx
		answer, err = o.answer(ctx, r)
		return err
	})
	if pgfault.Code(err) == undefinedColumn {
		err = fmt.Errorf("%w: the read model %s may be being rebuilt: %w", event.ErrUnavailable, o.Model, err)
	}
	return answer, storeError(ctx, "answer "+o.Path, err)
}
