package cqrsflow

import (
	"net/http"
	"reflect"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/routeapi"
)

// RouteHandler handles the requests of a [Route]. It is called concurrently.
//
// The request's body is exactly as it was sent, and r.PathValue returns the variables of the path. Commands and reads
// through app act as the route's principal, which principal.FromContext(r.Context()) returns. They need the
// request's context, or one that is derived from it, also by context.WithoutCancel: a call with context.Background()
// fails.
//
// The response is sent when the handler has returned nil, so it cannot be streamed. Its Content-Type is never guessed:
// the default is text/plain. It is not cached unless the handler sets Cache-Control.
//
// If the handler returns an error, the caller gets a problem (RFC 9457) with a trace ID instead:
//
//   - A rejection from a [Client], or event.Reject, becomes 409 with the rejection's code, but without the state. A
//     command that was denied, in conflict or invalid gets 403, 412 or 422. On a route with [AsService], a denied
//     command or read gets 500.
//   - Other errors of a [Client] or a [Reader] become the same problems as in the built-in API, such as 400, 403, 404
//     or 504 outcome_unknown.
//   - The result of [Problem] becomes that problem.
//   - An error of the network, or of an unavailable PostgreSQL or Kafka, becomes 503.
//   - A time limit of PostgreSQL, such as statement_timeout, becomes 504 query_timeout.
//   - Any other error, or a panic, is logged and becomes a 500 without details.
type RouteHandler func(w http.ResponseWriter, r *http.Request, app *App) error

// RouteOption is an option of [Route], such as [Public].
type RouteOption struct{ apply func(*routeapi.Route) }

const (
	defaultRouteTimeout = 20 * time.Second
	defaultRouteMaxBody = 1 << 20
)

// Route adds an HTTP route to the "api" role, to the gateway and to the API documentation. The pattern is a method and
// a path, such as "POST /webhooks/payment" or "GET /v1/labels/{id}". A variable matches one segment, and GET includes
// HEAD. If the pattern is invalid, or could match a request for another operation, [New] returns an error.
//
// Unless the route is [Public], callers must be logged in, and the handler acts as the caller: policies apply to its
// commands and reads. See https://github.com/cqrsflow/cqrsflow/blob/main/docs/guides/routes.md.
func Route(pattern string, handler RouteHandler, options ...RouteOption) Part {
	method, path, _ := strings.Cut(pattern, " ")
	route := routeapi.Route{
		Method:  method,
		Path:    strings.TrimSpace(path),
		Timeout: defaultRouteTimeout,
		MaxBody: defaultRouteMaxBody,
	}
	if handler != nil {
		route.Handle = func(w http.ResponseWriter, r *http.Request) error {
			return handler(w, r, FromContext(r.Context()))
		}
	}

	for _, option := range options {
		option.apply(&route)
	}

	return program.PartOf(program.Entry{Route: &route})
}

// Public opens a [Route] to everyone, for example for a webhook. cqrsflow ignores the request's credentials and its
// origin, so the handler must authenticate the request, usually by a signature. The handler acts as the anonymous
// principal, unless the route also has [AsService].
func Public() RouteOption { return RouteOption{func(r *routeapi.Route) { r.Public = true }} }

// AsService lets a [Public] route act as the named service. The service may do nothing until a policy permits it:
//
//	permit (principal == Service::"payments", action == Action::"order.v1.PayOrder", resource);
//
// With [Tenants], the handler selects the tenant with [principal.WithTenant].
func AsService(service string) RouteOption {
	return RouteOption{func(r *routeapi.Route) { r.Service = service }}
}

// RouteTimeout limits the time of a [Route]'s handler. After the timeout, the request's context ends and the caller
// gets a 504. The default is 20 s, and the maximum is one minute.
//
// Routes share the gateway's limit of 512 concurrent requests with queries, so give a handler that calls a slow system
// a short timeout.
func RouteTimeout(timeout time.Duration) RouteOption {
	return RouteOption{func(r *routeapi.Route) { r.Timeout = timeout }}
}

// RouteMaxBody limits the body of a request to a [Route], in bytes. A larger request gets a 413, and does not reach the
// handler. The default is 1 MiB, and the maximum is 64 MiB.
func RouteMaxBody(bytes int64) RouteOption {
	return RouteOption{func(r *routeapi.Route) { r.MaxBody = bytes }}
}

// RouteSummary describes a [Route] in the API documentation, in one sentence.
func RouteSummary(text string) RouteOption {
	return RouteOption{func(r *routeapi.Route) { r.Summary = text }}
}

// Accepts declares in the API documentation that the body of a request to a [Route] is a T as JSON. T is a protobuf
// message, in protobuf's JSON format, or any other type that encoding/json supports. The handler still decodes and
// validates the body. By default, the documentation shows no body. [New] returns an error if the method is GET.
//
// Here and in [Returns], a field of a struct is required unless its json tag has omitempty, and the tag doc describes
// it.
func Accepts[T any]() RouteOption {
	return RouteOption{func(r *routeapi.Route) { r.Request = reflect.TypeFor[T]() }}
}

// Returns declares in the API documentation that a [Route] responds with a status and a T as JSON. T is a protobuf
// message, as schemas.JSON encodes it, or any other type that encoding/json supports. The handler still writes the
// response and sets its Content-Type. By default, the documentation shows a 2XX response without a type.
//
// Use the option once for each status. [New] returns an error if a status is repeated, or is not from 200 to 299.
func Returns[T any](status int) RouteOption {
	return RouteOption{func(r *routeapi.Route) {
		r.Responses = append(r.Responses, api.Body{Status: status, Type: reflect.TypeFor[T]()})
	}}
}

// Problem returns an error with which a [RouteHandler] responds with a problem (RFC 9457). status must be from 400 to
// 599. code is a stable identifier in snake_case, such as "bad_signature". detail is a sentence for the caller.
func Problem(status int, code, detail string) error { return routeapi.NewProblem(status, code, detail) }
