package query

import (
	"context"
	"fmt"
	"net/url"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/base/timetext"
)

// Spec defines a custom query, which reads a read model and returns a T. The HTTP API serves the query as a GET
// request, and encodes the T as JSON, or its rows as CSV. Add a Spec to an application with cqrsflow.Query.
type Spec[T any] struct {
	// Path is the path of the request, such as "/v1/open-tickets" or "/v1/open-tickets/{customer}".
	Path string
	// Model is the name of the read model that the query reads. Policies permit the query with the action
	// "<model>.read".
	Model string
	// Joins names the other read models whose views the statements read: lists, projections, "history" and
	// "experiments". Reading any other fails with status 500. The query waits for Model and Joins alike, and as a live
	// query it runs again when one of them changes.
	//
	// The caller also needs the permission for a joined read model, and gets 403 if a statement reads one without it.
	// For "history", that is the permission for the history of all streams.
	Joins []string
	// Relations opens the query to callers who may see only the rows to which they are related. It names relations of
	// an aggregate (decider.Relation) or of a projection (projection.Spec.Relations). The views in Request.Tx then
	// contain only the caller's rows, so the statements need no condition for that. Whatever else Handle reads, such as
	// a cache, is not restricted.
	//
	// In Model, only the named relations count, and a caller who has no rows through them is denied. In Joins, all
	// relations count. A query without Relations is only for callers who may see all rows of what it reads.
	Relations []string
	// Public lets callers without a login reach the query, also as a live query. The default is
	// false. A policy must still permit "<model>.read" to any principal or to Anonymous; otherwise these callers get
	// 401.
	//
	// If the read model belongs to tenants, a caller without a login selects any tenant with the parameter "tenant".
	// The value is in Request.Tenant, and Params must not declare that parameter.
	Public bool
	// Summary describes the query in one sentence, for the API documentation.
	Summary string
	// Params maps the name of each permitted query parameter to a sentence that describes the parameter.
	Params map[string]string
	// Handle runs the query. It may be called concurrently. It is called again if a rebuild has replaced a view
	// meanwhile, and for a live query when a read model has changed.
	//
	// The category of an error determines the HTTP status:
	//
	//   - event.ErrMalformed and event.ErrInvalid: 400. The caller sees the text of the error.
	//   - event.ErrNotFound: 404.
	//   - event.ErrUnavailable: 503.
	//   - An error of PostgreSQL or of elasticsearch.Search, if it is returned or wrapped: 503 if a retry can succeed,
	//     504 for a time limit such as statement_timeout, 422 for a size limit, and 500 if access is denied.
	//   - A table or a column that the views lack: 503 while a read model is being rebuilt, and 500 otherwise.
	//   - Other errors: 500.
	Handle func(ctx context.Context, r *Request) (T, error)
}

// Request is the input of a custom query.
type Request struct {
	// Tx is a read-only transaction. All of its statements see the same snapshot of the read models. The views of the
	// read models come first in the search path, so their names need no schema. Tx is nil if Spec.Model is an
	// elasticsearch.Index.
	//
	// If the caller may see only some rows or has a tenant, the query fails with status 500 if a statement names the
	// schema of the tables behind the views, or if Handle calls Tx.Conn. With only some rows, it also fails if a
	// statement reaches a view in another way than by its name alone: with its schema, or through a view of yours.
	Tx pgx.Tx
	// Tenant is the caller's tenant, if the application has tenants. In Tx, the views contain only this tenant's rows.
	// If a statement reads one of the all_ views instead, the query fails with status 500.
	Tenant string
	// Principal is the caller.
	Principal principal.Principal
	// Path contains the variables of the path, by name.
	Path map[string]string
	// Params contains the query parameters, by name.
	Params url.Values
	// IsDownload is true if the caller has asked for CSV. A query that has pages or a limit should then return all
	// rows.
	IsDownload bool
}

// Period returns the first and the last instant of a parameter that contains a time in RFC 3339, or a date, which
// stands for that whole day in UTC. For a time, they are equal. Both are zero if the parameter is absent. The error
// wraps event.ErrMalformed, so Handle can return it.
func (r *Request) Period(param string) (first, last time.Time, err error) {
	if !r.Params.Has(param) {
		return first, last, nil
	}

	if first, last, err = timetext.Span(r.Params.Get(param)); err != nil {
		return first, last, fmt.Errorf("%w: %s: %w", event.ErrMalformed, param, err)
	}

	return first, last, nil
}
