package server

import (
	"net/http"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/compose"
	"github.com/cqrsflow/cqrsflow/internal/http/documents"
	"github.com/cqrsflow/cqrsflow/internal/http/sse"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/query/internal/httpapi"
)

// HTTPConfig configures the routes of queries. The HTTP API's own configuration documents the fields.
type HTTPConfig struct {
	// Server is the server that gets the routes. Live queries and composite routes pass requests to it.
	Server       *api.Server
	Authenticate api.Authenticate
	Streams      *sse.Streams
	Endpoints    []api.Endpoint
	Composites   []compose.Route
	Reactions    func(e *event.Envelope) []string
	Now          func() time.Time
	// Assigner may be nil. SignsCommands is true if the process has keys.
	Assigner      api.Assigner
	SignsCommands bool
}

// HTTPRoutes returns the routes of all queries, and the handler that serves them as live queries.
func HTTPRoutes(cfg HTTPConfig, service *Service) (documents.Operations, api.LiveHandler) {
	queries := httpapi.New(httpapi.Config{
		Server:        cfg.Server,
		Authenticate:  cfg.Authenticate,
		Streams:       cfg.Streams,
		Reactions:     cfg.Reactions,
		Now:           cfg.Now,
		Assigner:      cfg.Assigner,
		SignsCommands: cfg.SignsCommands,
	}, service)

	routes := configuredRoutes(cfg, service, queries)
	if service.HasHistory() {
		routes = append(routes, historyRoutes(queries)...)
	}

	return routes, queries.ServeLive
}

// configuredRoutes returns the endpoints of features, the lists, the custom queries and the composite routes.
func configuredRoutes(cfg HTTPConfig, service *Service, queries *httpapi.Handler) (routes documents.Operations) {
	for _, endpoint := range cfg.Endpoints {
		routes.Add(documents.DescribeEndpoint(endpoint), api.Route{
			Method: http.MethodGet,
			Path:   endpoint.Path,
			Query:  endpoint.QueryParams(),
			Handle: func(call *api.Call) error { return queries.ServeEndpoint(call, endpoint) },
		})
	}

	for _, list := range service.Lists() {
		path := "/v1/" + list.Type.Plural
		rows := api.Route{
			Method: http.MethodGet,
			Path:   path,
			Query:  httpapi.ListParams(list),
			Live:   true,
			Handle: func(call *api.Call) error { return queries.ListRows(call, list) },
		}
		item := api.Route{
			Method: http.MethodGet,
			Path:   path + "/{id}",
			Live:   true,
			Handle: httpapi.OfOneStream(
				func(*api.Call) *readstore.StreamWatcher { return list.Watcher },
				func(call *api.Call) error { return queries.GetRow(call, list) }),
		}
		if list.Public {
			rows = rows.AsPublic(list.Type.Tenanted)
			item = item.AsPublic(list.Type.Tenanted)
		}

		routes.Add(documents.DescribeList(list.List), rows)
		routes.Add(documents.DescribeListItem(list.List), item)
	}

	for _, custom := range service.CustomQueries() {
		route := api.Route{
			Method: http.MethodGet,
			Path:   custom.Path,
			Query:  api.TextParams(custom.Params),
			Live:   true,
			Handle: func(call *api.Call) error { return queries.RunCustomQuery(call, custom) },
		}
		if custom.Public {
			route = route.AsPublic(custom.Reads.Tenanted)
		}

		routes.Add(documents.DescribeCustomQuery(custom.Summary, custom.Type), route)
	}

	// A gateway in front of the API composes these responses itself, so that parts can come from its other backends.
	for _, composite := range cfg.Composites {
		routes.Add(documents.DescribeComposite(composite), api.Route{
			Method: http.MethodGet,
			Path:   composite.Path,
			Query:  composite.QueryParams(),
			Handle: func(call *api.Call) error { return queries.ServeComposite(call, composite) },
		})
	}

	return routes
}

// historyRoutes returns the operations that read the history: the events and past states of streams.
func historyRoutes(queries *httpapi.Handler) (routes documents.Operations) {
	routes.Add(documents.DescribeRelated, api.Route{
		Method: http.MethodGet,
		Path:   "/v1/events",
		Query:  httpapi.RelatedParams,
		Handle: queries.ListRelated,
	})
	routes.Add(documents.DescribeSummary, api.Route{
		Method: http.MethodGet,
		Path:   "/v1/events/summary",
		Handle: queries.GetSummary,
	})
	routes.Add(documents.DescribeRefusals, api.Route{
		Method: http.MethodGet,
		Path:   "/v1/refusals",
		Query:  httpapi.RefusalParams,
		Handle: queries.ListRefusals,
	})
	routes.Add(documents.DescribeEvents, api.Route{
		Method: http.MethodGet,
		Path:   "/v1/{aggregates}/{id}/events",
		Query:  httpapi.EventParams,
		Live:   true,
		Handle: httpapi.OfOneStream(queries.EventWatcher, queries.ListEvents),
	})
	routes.Add(documents.DescribeState, api.Route{
		Method: http.MethodGet,
		Path:   "/v1/{aggregates}/{id}/state",
		Query:  httpapi.StateParams,
		Live:   true,
		Handle: httpapi.OfOneStream(queries.EventWatcher, queries.GetState),
	})
	routes.Add(documents.DescribePreview, api.Route{
		Method: http.MethodGet,
		Path:   "/v1/{aggregates}/{id}/preview",
		Handle: queries.Preview,
	})
	return routes
}
