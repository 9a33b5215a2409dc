package apiserver

import (
	"net/http"
	"slices"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/documents"
	"github.com/cqrsflow/cqrsflow/internal/http/routeapi"
	producerserver "github.com/cqrsflow/cqrsflow/producer/server"
	queryserver "github.com/cqrsflow/cqrsflow/query/server"
)

// addRoutes adds the operations of everything that is configured. The order matters: if two routes match a request, the
// first one is used. /docs lists the operations in the same order.
func (a *API) addRoutes() {
	a.addCustomRoutes()
	if a.cfg.Admin != nil {
		pipeline := consumerserver.HTTPConfig{Admin: a.cfg.Admin, Monitor: a.cfg.Monitor, Aggregates: a.cfg.Aggregates}
		for _, operation := range consumerserver.HTTPRoutes(pipeline, a.cfg.Reads, a.cfg.Operations) {
			a.add(operation.Describe, operation.Route)
		}

		for _, operation := range a.cfg.Operations {
			a.cfg.Described = append(slices.Clip(a.cfg.Described), operation.Operation)
		}
	}

	singleCommand, otherCommands := producerserver.HTTPRoutes(producerserver.HTTPConfig{
		Aggregates:   a.cfg.Aggregates,
		Commands:     a.cfg.Commands,
		Check:        a.cfg.Check,
		Assigner:     a.cfg.Assigner,
		Signer:       a.cfg.Signer,
		Preparer:     a.cfg.Preparer,
		MaxBody:      a.cfg.MaxBody,
		MaxBatchBody: a.cfg.MaxBatchBody,
		MaxCommand:   a.cfg.MaxCommand,
		Logger:       a.cfg.Logger,
	}, a.cfg.Reads)
	queries, serveLive := queryserver.HTTPRoutes(queryserver.HTTPConfig{
		Server:        a.server,
		Authenticate:  a.cfg.Authenticate,
		Streams:       a.cfg.Streams,
		Endpoints:     a.cfg.Endpoints,
		Composites:    a.cfg.Composites,
		Reactions:     a.cfg.Reactions,
		Now:           a.cfg.Now,
		Assigner:      a.cfg.Assigner,
		SignsCommands: a.cfg.Signer != nil,
	}, a.cfg.Reads)
	a.server.HandleLive(serveLive)
	for _, operation := range slices.Concat(singleCommand, queries, otherCommands) {
		a.add(operation.Describe, operation.Route)
	}

	a.add(documents.DescribePrincipal, api.Route{
		Method:    http.MethodGet,
		Path:      "/v1/principal",
		Anonymous: noAnonymous,
		Handle:    api.GetPrincipal,
	})
	a.addDocumentRoutes()
}

// add registers a route with the server and with the documents. The describe function is nil for a route that the
// OpenAPI document omits.
func (a *API) add(describe func(*documents.Builder, *api.Route), route api.Route) {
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
		a.add(documents.DescribeCustomRoute(route), api.Route{
			Method:    route.Method,
			Path:      route.Path,
			Custom:    true,
			Open:      route.Public,
			Anonymous: noAnonymous,
			Handle:    routeapi.New(route, a.cfg.Routes, a.cfg.Logger).Serve,
		})
	}
}

func (a *API) addDocumentRoutes() {
	a.add(nil, api.Route{
		Method: http.MethodGet,
		Path:   "/openapi.json",
		Open:   true,
		Handle: a.documents.ServeOpenAPI,
	})
	if len(a.cfg.Topics) > 0 {
		a.add(nil, api.Route{
			Method:    http.MethodGet,
			Path:      "/asyncapi.json",
			Anonymous: noAnonymous,
			Handle:    a.documents.ServeAsyncAPI,
		})
	}

	a.add(nil, api.Route{
		Method: http.MethodGet,
		Path:   "/docs",
		Open:   true,
		Handle: a.documents.ServePage,
	})
}
