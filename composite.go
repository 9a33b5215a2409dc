package cqrsflow

import (
	"cmp"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/http/compose"
)

// Composite is a route for response aggregation (API composition): its response is a JSON object with the responses of
// several GET requests. They are sent in parallel and as the caller, so each is subject to its own policies and limits.
type Composite struct {
	// Path is that of the route, such as "/v1/orders/{id}/overview". {id} is a stream ID; other variables are any text.
	Path string
	// Summary is one sentence for the API's documentation.
	Summary string
	// Timeout limits all parts together; default 10 s.
	Timeout time.Duration
	// Parts are the requests: 1 to 32.
	Parts []CompositePart
}

// CompositePart is one request of a [Composite].
type CompositePart struct {
	// Name is the member of the response that has the part's response.
	Name string
	// Get is the path and query to request: of the API, or behind the role gateway also of any backend in its routes.
	// It can have the variables of the route's path ("/v1/orders/{id}"), and fields from the response of an earlier
	// part ("/v1/customers/{order.customer}", "/v1/products/{order.lines.0.sku}"), for which it then waits.
	Get string
	// Optional parts that fail or are late are null, and the member "errors" has their problems by name. If another
	// part fails, its problem is the whole response.
	Optional bool
	// Timeout limits this part, counted from the start of the request. With 0, only that of the route does.
	Timeout time.Duration
}

// Compose adds a [Composite] route.
func Compose(c Composite) Part {
	r := compose.Route{Path: c.Path, Summary: c.Summary, Timeout: cmp.Or(c.Timeout, 10*time.Second)}
	for _, p := range c.Parts {
		r.Parts = append(r.Parts, compose.Part(p))
	}

	return newPart(program.Part{Composite: &r})
}
