package cqrsflow

import (
	"cmp"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/http/compose"
)

// Composite is a route for response aggregation (API composition). Its response is a JSON object that contains the
// responses to several GET requests. The requests are sent in parallel and on behalf of the caller, so the usual
// policies and limits apply to each of them.
type Composite struct {
	// Path is the path of the route, such as "/v1/orders/{id}/overview". The variable {id} matches a stream ID. Other
	// variables match any text.
	Path string
	// Summary is one sentence for the API documentation.
	Summary string
	// Timeout limits the time for all requests together. The default is 10 s.
	Timeout time.Duration
	// Parts are the requests. There must be between 1 and 32.
	Parts []CompositePart
}

// CompositePart is one request of a [Composite].
//
// The request has the caller's headers. Its response must be JSON of at most 4 MiB, or empty: a redirect or another
// format counts as a failure with 502. If a backend's error is not a problem, the part's problem has the backend's
// status, and its message in "detail". A part cannot be a composite route itself.
type CompositePart struct {
	// Name is the key under which the JSON object contains this part's response. An empty response, such as one with
	// the status 204, is null. The names "errors" and "query" are reserved.
	Name string
	// Get is the path and query to request from the API. Behind the "gateway" role, it can also be a path of any
	// backend in the gateway's routes. Get can contain the variables of the route's path ("/v1/orders/{id}"). It can
	// also contain fields from the response of an earlier part ("/v1/customers/{order.customer}",
	// "/v1/products/{order.lines.0.sku}"), in which case this request waits for that part.
	//
	// The value of a query parameter can come from the caller's query ("/v1/orders?limit={query.limit}"). The parameter
	// is left out if the caller omits it. The route rejects query parameters that no part uses.
	//
	// The values of fields are escaped. If a field is missing, the part fails with 404. The name of a field can have
	// any characters except white space and . { } / ? & = #.
	Get string
	// Optional lets the route succeed if this part fails or times out. The part is then null, and the key "errors" maps
	// the part's name to its error response (an RFC 9457 problem). If a required part fails, the route returns only
	// that part's error response.
	Optional bool
	// Timeout limits the time for this part, counted from the start of the request. If it is 0, only the timeout of the
	// route applies.
	Timeout time.Duration
}

const defaultCompositeTimeout = 10 * time.Second

// Compose adds a [Composite] route. If there is no gateway, the "api" role serves it.
func Compose(c Composite) Part {
	r := compose.Route{Path: c.Path, Summary: c.Summary, Timeout: cmp.Or(c.Timeout, defaultCompositeTimeout)}
	for _, p := range c.Parts {
		r.Parts = append(r.Parts, compose.Part(p))
	}

	return program.PartOf(program.Entry{Composite: &r})
}
