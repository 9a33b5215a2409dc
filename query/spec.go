package query

import (
	"context"
	"net/url"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event/principal"
)

// Spec is a query over HTTP: a GET on a path of its own, answered from a read model with a T as JSON.
type Spec[T any] struct {
	// Path is the path of the request, such as "/v1/open-tickets" or "/v1/open-tickets/{customer}".
	Path string
	// Model is the name of the read model that is queried. A request with Cqrs-After waits for it, and policies permit
	// the query by the action "<model>.read".
	Model string
	// Owned declares that Handle returns only the rows of Request.Owner unless that is empty. Without it, callers who
	// may see only their own rows are refused.
	Owned bool
	// Summary is one sentence for the API's documentation; Params has one for each parameter that a request may have,
	// by name.
	Summary string
	Params  map[string]string
	// Handle reads the response. For a live query, it is called again when Model has changed. Errors that wrap
	// event.ErrMalformed or event.ErrInvalid are answered with 400 and their text, so callers see it. Those that wrap
	// event.ErrNotFound are answered with 404, event.ErrUnavailable with 503, and others with 500.
	Handle func(ctx context.Context, r *Request) (T, error)
}

// Request is a request to a Spec.
type Request struct {
	// Tx is a read-only transaction. All its statements see the read models as they were at one moment. Their views
	// come first in its search path, so they need no schema.
	Tx pgx.Tx
	// Tenant is that of the caller, in a program with tenants. In Tx, the views have only its rows.
	Tenant string
	// Principal is the caller.
	Principal principal.Principal
	// Owner, unless it is empty, is the ID of the user whose rows are the only ones that the caller may see.
	Owner string
	// Path has the variables of the path, Params the query parameters, by name.
	Path   map[string]string
	Params url.Values
}
