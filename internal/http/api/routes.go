package api

import (
	"net/http"
	"slices"

	"github.com/cqrsflow/cqrsflow/internal/http/api/apicore"
	"github.com/cqrsflow/cqrsflow/internal/http/api/commandapi"
	"github.com/cqrsflow/cqrsflow/internal/http/api/documents"
	"github.com/cqrsflow/cqrsflow/internal/http/api/pipelineapi"
	"github.com/cqrsflow/cqrsflow/internal/http/api/queryapi"
	"github.com/cqrsflow/cqrsflow/internal/http/api/routeapi"
)

// addRoutes adds the operations of everything that is configured. The order matters: if two routes match a request, the
// first one is used. /docs lists the operations in the same order.
func (a *API) addRoutes(commands *commandapi.Handler, queries *queryapi.Handler) {
	a.addCustomRoutes()
	if a.cfg.Pipeline != nil {
		handler := pipelineapi.New(a.cfg.Aggregates, a.cfg.Pipeline, a.service)
		for _, operation := range handler.Routes(a.cfg.Operations) {
			a.add(operation.Describe, operation.Route)
		}

		for _, operation := range a.cfg.Operations {
			a.cfg.Described = append(slices.Clip(a.cfg.Described), operation.Operation)
		}
	}

	if a.cfg.Commands != nil {
		a.add(documents.DescribeCommands, apicore.Route{
			Method: http.MethodPost,
			Path:   "/v1/{aggregates}/{id}/{command}",
			Handle: commands.Send,
		})
	}

	a.addConfiguredQueries(queries)
	if a.cfg.History != nil {
		a.addHistoryRoutes(commands, queries)
	}

	if a.cfg.Commands != nil {
		a.add(documents.DescribeBatch, apicore.Route{
			Method:    http.MethodPost,
			Path:      "/v1/commands",
			Anonymous: commands.AnonymousMaySend,
			Handle:    commands.SendBatch,
		})
	}

	a.add(documents.DescribePrincipal, apicore.Route{
		Method:    http.MethodGet,
		Path:      "/v1/principal",
		Anonymous: noAnonymous,
		Handle:    queries.GetPrincipal,
	})
	a.addDocumentRoutes()
}

// add registers a route with the server and with the documents. The describe function is nil for a route that the
// OpenAPI document omits.
func (a *API) add(describe func(*documents.Builder, *apicore.Route), route apicore.Route) {
	a.server.Add(route)
	a.operations = append(a.operations, documents.Operation{Route: route, Describe: describe})
}

// noAnonymous is a Route.Anonymous function that always requires a login. It is for operations that check no policy,
// and would otherwise be open to everyone.
func noAnonymous() bool { return false }

// addCustomRoutes adds the application's routes. They come first, because the variables of the built-in routes would
// also match their paths.
func (a *API) addCustomRoutes() {
	for _, route := range a.cfg.Routes.Routes {
		a.add(documents.DescribeCustomRoute(route), apicore.Route{
			Method:    route.Method,
			Path:      route.Path,
			Custom:    true,
			Open:      route.Public,
			Anonymous: noAnonymous,
			Handle:    routeapi.New(route, a.cfg.Routes, a.cfg.Logger).Serve,
		})
	}
}

// addConfiguredQueries adds the endpoints of features, the lists, the custom queries and the composite routes.
func (a *API) addConfiguredQueries(queries *queryapi.Handler) {
	for _, endpoint := range a.cfg.Endpoints {
		a.add(documents.DescribeEndpoint(endpoint), apicore.Route{
			Method: http.MethodGet,
			Path:   endpoint.Path,
			Query:  endpoint.QueryParams(),
			Handle: func(call *apicore.Call) error { return queries.ServeEndpoint(call, endpoint) },
		})
	}

	for _, list := range a.cfg.Lists {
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

		a.add(documents.DescribeList(list), rows)
		a.add(documents.DescribeListItem(list), item)
	}

	for _, custom := range a.cfg.CustomQueries {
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

		a.add(documents.DescribeCustomQuery(custom), route)
	}

	// A gateway in front of the API composes these responses itself, so that parts can come from its other backends.
	for _, composite := range a.cfg.Composites {
		a.add(documents.DescribeComposite(composite), apicore.Route{
			Method: http.MethodGet,
			Path:   composite.Path,
			Handle: func(call *apicore.Call) error { return queries.ServeComposite(call, composite) },
		})
	}
}

// addHistoryRoutes adds the operations that read the history: the events, past states and outcomes of streams.
func (a *API) addHistoryRoutes(commands *commandapi.Handler, queries *queryapi.Handler) {
	a.add(documents.DescribeRelated, apicore.Route{
		Method: http.MethodGet,
		Path:   "/v1/events",
		Query:  queryapi.RelatedParams,
		Handle: queries.ListRelated,
	})
	a.add(documents.DescribeRefusals, apicore.Route{
		Method: http.MethodGet,
		Path:   "/v1/refusals",
		Query:  queryapi.RefusalParams,
		Handle: queries.ListRefusals,
	})
	a.add(documents.DescribeEvents, apicore.Route{
		Method: http.MethodGet,
		Path:   "/v1/{aggregates}/{id}/events",
		Query:  queryapi.EventParams,
		Live:   true,
		Handle: queries.ListEvents,
	})
	a.add(documents.DescribeState, apicore.Route{
		Method: http.MethodGet,
		Path:   "/v1/{aggregates}/{id}/state",
		Query:  queryapi.StateParams,
		Live:   true,
		Handle: queries.GetState,
	})
	a.add(documents.DescribePreview, apicore.Route{
		Method: http.MethodGet,
		Path:   "/v1/{aggregates}/{id}/preview",
		Handle: queries.Preview,
	})
	a.add(documents.DescribeOutcomes, apicore.Route{
		Method: http.MethodGet,
		Path:   "/v1/{aggregates}/{id}/commands",
		Query:  commandapi.OutcomeParams,
		Live:   true,
		Handle: commands.ListOutcomes,
	})

	content := apicore.ChoiceParam("content", "With `true`, the response also contains the command itself.", "true")
	a.add(documents.DescribeOutcome, apicore.Route{
		Method: http.MethodGet,
		Path:   "/v1/{aggregates}/{id}/commands/{commandId}",
		Query:  []apicore.QueryParam{content},
		Handle: commands.GetOutcome,
	})
}

func (a *API) addDocumentRoutes() {
	a.add(nil, apicore.Route{
		Method: http.MethodGet,
		Path:   "/openapi.json",
		Open:   true,
		Handle: a.documents.ServeOpenAPI,
	})
	if len(a.cfg.Topics) > 0 {
		a.add(nil, apicore.Route{
			Method:    http.MethodGet,
			Path:      "/asyncapi.json",
			Anonymous: noAnonymous,
			Handle:    a.documents.ServeAsyncAPI,
		})
	}

	a.add(nil, apicore.Route{
		Method: http.MethodGet,
		Path:   "/docs",
		Open:   true,
		Handle: a.documents.ServePage,
	})
}
