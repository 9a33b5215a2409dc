package query

import (
	"context"
	"net/url"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event/principal"
)

// Spec defines a custom query, which reads a read model and returns a T. The HTTP API serves the query as a GET
// request, and encodes the T as JSON. Add a Spec to an application with cqrsflow.Query.
type Spec[T any] struct {
	// Path is the path of the request, such as "/v1/open-tickets" or "/v1/open-tickets/{customer}".
	Path string
	// Model is the name of the read model that the query reads. A request with Cqrs-After waits for this read model.
	// Policies permit the query with the action "<model>.read".
	Model string
	// Owned declares that Handle returns only the rows of Request.Owner whenever that field is set. If Owned is false,
	// the query is denied to callers who may see only their own rows.
	Owned bool
	// Summary describes the query in one sentence, for the API documentation.
	Summary string
	// Params maps the name of each permitted query parameter to a sentence that describes the parameter.
	Params map[string]string
	// Handle runs the query. It may be called concurrently. For a live query, it is called again when the read model
	// has changed.
	//
	// The category of an error determines the HTTP status:
	//
	//   - event.ErrMalformed and event.ErrInvalid: 400. The caller sees the text of the error.
	//   - event.ErrNotFound: 404.
	//   - event.ErrUnavailable: 503.
	//   - Other errors: 500.
	Handle func(ctx context.Context, r *Request) (T, error)
}

// Request is the input of a custom query.
type Request struct {
	// Tx is a read-only transaction. All of its statements see the same snapshot of the read models. The views of the
	// read models come first in the search path, so their names need no schema.
	Tx pgx.Tx
	// Tenant is the caller's tenant, if the application has tenants. In Tx, the views contain only this tenant's rows.
	Tenant string
	// Principal is the caller.
	Principal principal.Principal
	// Owner is the caller's user ID if the caller may see only their own rows. It is empty if the caller may see all
	// rows.
	Owner string
	// Path contains the variables of the path, by name.
	Path map[string]string
	// Params contains the query parameters, by name.
	Params url.Values
}
