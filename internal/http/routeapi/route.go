// Package routeapi serves the custom routes of an application (cqrsflow.Route). It surrounds the application's handler
// with everything that the handler must not get wrong: the principal, limits on size and time, and error responses.
package routeapi

import (
	"cmp"
	"net/http"
	"reflect"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// Route is a custom route.
type Route struct {
	Method string
	// Path may contain variables in braces, each of which matches one segment.
	Path string
	// Summary is one sentence for the API documentation.
	Summary string
	// Request is the type of the request's JSON body, for the API documentation. It is nil if it is not declared.
	Request reflect.Type
	// Responses are the declared responses, for the API documentation.
	Responses []api.Body
	// Public routes are not authenticated.
	Public bool
	// Service is the name of the service that a public route acts as. If it is empty, the route acts as the anonymous
	// principal.
	Service string
	// Timeout limits the time of the handler.
	Timeout time.Duration
	// MaxBody limits the body of a request, in bytes.
	MaxBody int64
	// Handle is the application's handler.
	Handle func(http.ResponseWriter, *http.Request) error
}

// Pattern returns the method and the path, such as "POST /webhooks/payment".
func (r Route) Pattern() string { return r.Method + " " + r.Path }

// gracePeriod is added to the timeout at the gateway, so that the handler's own response to a timeout arrives. It also
// covers the time in which the body is read.
const gracePeriod = 10 * time.Second

// Endpoint returns the declaration of the route.
func (r Route) Endpoint() api.Endpoint {
	permission := api.LoggedIn
	if r.Public {
		permission = api.Public
	}

	path := strings.ReplaceAll(strings.TrimPrefix(r.Path, "/"), ".", "_")
	return api.Endpoint{
		Method: r.Method, Path: r.Path, Kind: api.Custom, Permission: permission,
		Timeout: r.Timeout + gracePeriod, MaxBody: r.MaxBody,
		ID:        "route_" + strings.ToLower(r.Method) + "_" + api.IDOfPath(path),
		Tag:       "custom routes",
		Summary:   cmp.Or(r.Summary, r.Pattern()),
		Request:   api.Body{Type: r.Request},
		Responses: r.Responses,
	}
}
