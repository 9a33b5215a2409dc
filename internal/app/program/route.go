package program

import (
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/http/routeapi"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

const (
	// maxRouteTimeout equals the longest wait of a built-in operation, for which servers and proxies are configured.
	maxRouteTimeout = time.Minute
	// maxRouteBody is limited because the whole body is kept in memory.
	maxRouteBody = 64 << 20
)

var (
	// routeMethods are the methods that the gateway routes. GET includes HEAD.
	routeMethods = []string{http.MethodGet, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete}
	// routeSegment matches a fixed segment of a route's path, such as "payment", "report.csv" or ".well-known".
	routeSegment = regexp.MustCompile(`^\.?[A-Za-z0-9_-][A-Za-z0-9._-]*$`)
)

// addRoute checks and adds the entry's custom route, if there is one. It must run after all other paths were added.
func (r *resolver) addRoute(entry Entry) error {
	if entry.Route == nil {
		return nil
	}

	route := *entry.Route
	if err := checkPattern(route); err != nil {
		return err
	}

	if err := checkRouteOptions(route); err != nil {
		return err
	}

	if err := checkRouteTypes(route); err != nil {
		return err
	}

	if err := r.checkRouteUnused(route); err != nil {
		return err
	}

	r.catalog.Routes = append(r.catalog.Routes, route)
	return nil
}

// checkPattern checks the method and the path of a route.
func checkPattern(route routeapi.Route) error {
	if !slices.Contains(routeMethods, route.Method) || !strings.HasPrefix(route.Path, "/") {
		return configErrorf("the pattern %q of a route must be a method (%s) and a path, such as %q",
			strings.TrimSpace(route.Pattern()), strings.Join(routeMethods, ", "), "POST /webhooks/payment")
	}

	segments := strings.Split(route.Path, "/")[1:]
	for i, segment := range segments {
		switch {
		case routeSegment.MatchString(segment):
		case segment == "":
			return configErrorf("the path of the route %s must not end with a slash, or contain two slashes in a row",
				route.Pattern())
		case !pathParameter.MatchString(segment):
			return configErrorf("the route %s has the segment %q, which is neither a word of letters, digits and "+
				"._- nor a variable for one segment, such as {id}", route.Pattern(), segment)
		case i == 0 || i == 1 && segments[0] == "v1":
			return configErrorf("the route %s needs a fixed word in place of %s, which would match paths of cqrsflow",
				route.Pattern(), segment)
		case slices.Contains(segments[:i], segment):
			return configErrorf("the route %s has the variable %s twice", route.Pattern(), segment)
		}
	}

	return nil
}

// checkRouteOptions checks everything about a route except its pattern and its types.
func checkRouteOptions(route routeapi.Route) error {
	switch {
	case route.Handle == nil:
		return configErrorf("the route %s has no handler", route.Pattern())
	case route.Timeout < time.Millisecond || route.Timeout > maxRouteTimeout:
		return configErrorf("the timeout of the route %s is %v; it must be at least 1ms, and at most %v",
			route.Pattern(), route.Timeout, maxRouteTimeout)
	case route.MaxBody < 1 || route.MaxBody > maxRouteBody:
		return configErrorf("the body limit of the route %s is %d; it must be from 1 to %d bytes",
			route.Pattern(), route.MaxBody, maxRouteBody)
	case route.Service == "":
		return nil
	case !route.Public:
		return configErrorf("the route %s has cqrsflow.AsService without cqrsflow.Public, so every user could act as "+
			"%q: add Public and let the handler authenticate requests, or remove As", route.Pattern(), route.Service)
	}

	if err := wire.CheckServiceName(route.Service); err != nil {
		return configErrorf("the route %s cannot act as %q: %v", route.Pattern(), route.Service, err)
	}

	return nil
}

// checkRouteTypes checks the declared types of a route's request and responses.
func checkRouteTypes(route routeapi.Route) error {
	var bodies []reflect.Type
	if route.Request != nil {
		if route.Method == http.MethodGet {
			return configErrorf("the route %s has cqrsflow.Accepts, but a GET request has no body", route.Pattern())
		}

		bodies = append(bodies, route.Request)
	}

	declared := map[int]bool{}
	for _, response := range route.Responses {
		switch {
		case response.Status < http.StatusOK || response.Status >= http.StatusMultipleChoices:
			return configErrorf("the route %s has cqrsflow.Returns with the status %d; it must be from 200 to 299",
				route.Pattern(), response.Status)
		case declared[response.Status]:
			return configErrorf("the route %s has cqrsflow.Returns twice for the status %d",
				route.Pattern(), response.Status)
		}

		declared[response.Status] = true
		bodies = append(bodies, response.Type)
	}

	for _, body := range bodies {
		if err := routeapi.CheckBody(body); err != nil {
			return configErrorf("the route %s declares the type %s, which OpenAPI cannot describe: %v",
				route.Pattern(), body, err)
		}
	}

	return nil
}

// checkRouteUnused returns an error if a request for the route could also be meant for another operation.
func (r *resolver) checkRouteUnused(route routeapi.Route) error {
	segments := strings.Split(route.Path, "/")
	reserved := slices.Clone(r.builtinPaths)
	for _, aggregateType := range r.catalog.Types {
		reserved = append(reserved, "/v1/"+aggregateType.Plural)
	}

	for _, prefix := range reserved {
		prefixSegments := strings.Split(prefix, "/")
		if len(segments) >= len(prefixSegments) && overlap(prefixSegments, segments[:len(prefixSegments)]) {
			return configErrorf("the route %s needs another path: cqrsflow uses %s and the paths below it",
				route.Pattern(), prefix)
		}
	}

	others := slices.Clone(r.catalog.Routes)
	for _, query := range r.catalog.Queries {
		others = append(others, routeapi.Route{Method: http.MethodGet, Path: query.Path})
	}

	for _, table := range r.catalog.Tables {
		others = append(others, routeapi.Route{Method: http.MethodGet, Path: table.Path()})
	}

	for _, composite := range r.catalog.Composites {
		others = append(others, routeapi.Route{Method: http.MethodGet, Path: composite.Path})
	}

	for _, other := range others {
		if other.Method == route.Method && overlap(strings.Split(other.Path, "/"), segments) {
			return configErrorf("the route %s needs another path: %s could match the same request",
				route.Pattern(), other.Pattern())
		}
	}

	return nil
}
