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
// request, and encodes the T as JSON. Add a Spec to an application with cqrsflow.Query.
type Spec[T any] struct {
	// Path is the path of the request, such as "/v1/open-tickets" or "/v1/open-tickets/{customer}".
	Path string
	// Model is the name of the read model that the query reads. A request with Cqrs-After waits for this read model,
	// and for the others whose views the statements read. Policies permit the query with the action "<model>.read".
	Model string
	// Relations lets callers run the query if they may see only the rows to which they are related (see
	// decider.Relation). It maps the name of a relation to the SQL condition that the caller is in this relation. In a
	// condition, $user stands for the caller's ID:
	//
	//	{"driver": "parcels.driver = $user", "editors": "documents.editors @> ARRAY[$user]"}
	//
	// Handle must then add Request.Scope to every statement that reads a table or a view. If the caller may see only
	// some rows, and the scope does not restrict a statement, the query fails with status 500.
	//
	// Callers do not get the rows that they may see only because of other relations. If no rows remain for a caller,
	// the query is denied. So a query without Relations is only for callers who may see all rows.
	//
	// Policies for a custom projection can use the relations that its queries name. Such a relation has one user,
	// unless an aggregate declares a relation of the same name with several users.
	Relations map[string]string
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
	// Handle runs the query. It may be called concurrently. It is called again if it has joined a read model that was
	// behind, and for a live query when the read model has changed.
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
	Tx pgx.Tx
	// Tenant is the caller's tenant, if the application has tenants. In Tx, the views contain only this tenant's rows.
	// If a statement reads one of the all_ views instead, the query fails with status 500.
	Tenant string
	// Principal is the caller.
	Principal principal.Principal
	// Scope is an SQL condition that selects the rows that the caller may see. It is made of the conditions in
	// Spec.Relations, and is "true" if the caller may see all rows. It has no parameters and contains no input of the
	// caller, so it is safe to add to a statement that runs in Tx:
	//
	//	`SELECT id FROM parcels WHERE depot = $1 AND ` + r.Scope
	//
	// If the caller may see only some rows, the query fails with status 500 in these cases:
	//
	//   - A statement lacks the scope, even if it only reads by the IDs that an earlier statement has returned.
	//   - An OR bypasses the scope, as in "WHERE a OR b AND scope". Write "WHERE (a OR b) AND scope".
	//   - The scope is negated, or is only in the ON clause of an outer join, which keeps the rows that do not match.
	//   - A part of a UNION lacks the scope.
	//   - A join, a subquery or a window function reads other rows of the view to which the scope applies.
	//   - A statement returns rows of another view that it does not look up by a column of the restricted rows, as in
	//     "JOIN scans ON scans.parcel = $1". Write "JOIN scans ON scans.parcel = parcels.id".
	//   - A statement reads the tables behind the views, or the handler calls Tx.Conn.
	//
	// The check reads the text of a statement. It does not look into views or functions that you have created.
	Scope string
	// Path contains the variables of the path, by name.
	Path map[string]string
	// Params contains the query parameters, by name.
	Params url.Values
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
