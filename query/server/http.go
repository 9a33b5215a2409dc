package server

import (
	"net/http"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/api/apicore"
	"github.com/cqrsflow/cqrsflow/internal/http/api/documents"
	"github.com/cqrsflow/cqrsflow/internal/http/api/queryapi"
	"github.com/cqrsflow/cqrsflow/internal/http/compose"
	"github.com/cqrsflow/cqrsflow/internal/http/sse"
)

// HTTPConfig configures the routes of queries. The HTTP API's own configuration documents the fields.
type HTTPConfig struct {
	// Server is the server that gets the routes. Live queries and composite routes pass requests to it.
	Server       *apicore.Server
	Authenticate apicore.Authenticate
	Streams      *sse.Streams
	Endpoints    []apicore.Endpoint
	Composites   []compose.Route
	Reactions    func(e *event.Envelope) []string
	Now          func() time.Time
}

// HTTPRoutes returns the routes of all queries, and the handler that serves them as live queries.
func HTTPRoutes(cfg HTTPConfig, service *Service) (documents.Operations, apicore.LiveHandler) {
	queries := queryapi.New(queryapi.Config{
		Server:       cfg.Server,
		Authenticate: cfg.Authenticate,
		Streams:      cfg.Streams,
		Reactions:    cfg.Reactions,
		Now:          cfg.Now,
	}, service)

	routes := configuredRoutes(cfg, service, queries)
	if service.HasHistory() {
		routes = append(routes, historyRoutes(queries)...)
	}

	return routes, queries.ServeLive
}

// configuredRoutes returns the endpoints of features, the lists, the custom queries and the composite routes.
func configuredRoutes(cfg HTTPConfig, service *Service, queries *queryapi.Handler) (routes documents.Operations) {
	for _, endpoint := range cfg.Endpoints {
		routes.Add(documents.DescribeEndpoint(endpoint), apicore.Route{
			Method: http.MethodGet,
			Path:   endpoint.Path,
			Query:  endpoint.QueryParams(),
			Handle: func(call *apicore.Call) error { return queries.ServeEndpoint(call, endpoint) },
		})
	}

	for _, list := range service.Lists() {
		path := "/v1/" + list.Type.Plural
		rows := apicore.Route{
			Method: http.MethodGet,
			Path:   path,
			Query:  queryapi.ListParams(list),
			Live:   true,
			Handle: func(call *apicore.Call) error { return queries.ListRows(call, list) },
		}
		item := apicore.Route{
			Method: http.MethodGet,
			Path:   path + "/{id}",
			Live:   true,
			Handle: func(call *apicore.Call) error { return queries.GetRow(call, list) },
		}
		if list.Public {
			rows = rows.AsPublic(list.Type.Tenanted)
			item = item.AsPublic(list.Type.Tenanted)
		}

		routes.Add(documents.DescribeList(list.List), rows)
		routes.Add(documents.DescribeListItem(list.List), item)
	}

	for _, custom := range service.CustomQueries() {
		route := apicore.Route{
			Method: http.MethodGet,
			Path:   custom.Path,
			Query:  apicore.TextParams(custom.Params),
			Live:   true,
			Handle: func(call *apicore.Call) error { return queries.RunCustomQuery(call, custom) },
		}
		if custom.Public {
			route = route.AsPublic(custom.Reads.Tenanted)
		}

		routes.Add(documents.DescribeCustomQuery(custom.Summary, custom.Type), route)
	}

	// A gateway in front of the API composes these responses itself, so that parts can come from its other backends.
	for _, composite := range cfg.Composites {
		routes.Add(documents.DescribeComposite(composite), apicore.Route{
			Method: http.MethodGet,
			Path:   composite.Path,
			Handle: func(call *apicore.Call) error { return queries.ServeComposite(call, composite) },
		})
	}

	return routes
}

// historyRoutes returns the operations that read the history: the events and past states of streams.
func historyRoutes(queries *queryapi.Handler) (routes documents.Operations) {
	routes.Add(documents.DescribeRelated, apicore.Route{
		Method: http.MethodGet,
		Path:   "/v1/events",
		Query:  queryapi.RelatedParams,
		Handle: queries.ListRelated,
	})
	routes.Add(documents.DescribeRefusals, apicore.Route{
		Method: http.MethodGet,
		Path:   "/v1/refusals",
		Query:  queryapi.RefusalParams,
		Handle: queries.ListRefusals,
	})
	routes.Add(documents.DescribeEvents, apicore.Route{
		Method: http.MethodGet,
		Path:   "/v1/{aggregates}/{id}/events",
		Query:  queryapi.EventParams,
		Live:   true,
		Handle: queries.ListEvents,
	})
	routes.Add(documents.DescribeState, apicore.Route{
		Method: http.MethodGet,
		Path:   "/v1/{aggregates}/{id}/state",
		Query:  queryapi.StateParams,
		Live:   true,
		Handle: queries.GetState,
	})
	routes.Add(documents.DescribePreview, apicore.Route{
		Method: http.MethodGet,
		Path:   "/v1/{aggregates}/{id}/preview",
		Handle: queries.Preview,
	})
	return routes
}
