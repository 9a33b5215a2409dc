package server

import (
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/query/internal/httpapi"
)

// HTTPConfig configures the routes of queries.
type HTTPConfig = httpapi.Config

// Endpoints returns the endpoints that every program has: those of the history, and of the caller's permissions.
func Endpoints() []api.Endpoint {
	return append(httpapi.History.Endpoints(), httpapi.Permissions.Endpoints()...)
}

// ListEndpoints returns the endpoints for a page of a list, and for one of its rows.
func ListEndpoints(list *listing.List) (page, row api.Endpoint) { return httpapi.ListEndpoints(list) }

// TableEndpoint returns the endpoint of a table.
func TableEndpoint(table *listing.Table) api.Endpoint { return httpapi.TableEndpoint(table) }

// QueryEndpoint returns the endpoint of a custom query.
func QueryEndpoint(q Query) api.Endpoint { return httpapi.CustomEndpoint(q.Operation, q.Reads) }

// HTTPRoutes returns the routes of all queries, and the handler that serves them as live queries.
func HTTPRoutes(cfg HTTPConfig, guard *access.Guard, service *Service) ([]api.Route, api.LiveHandler) {
	handler := httpapi.New(cfg, guard, service)
	return handler.Routes(), handler.ServeLive
}
