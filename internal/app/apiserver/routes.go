package apiserver

import (
	"slices"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/documents"
	"github.com/cqrsflow/cqrsflow/internal/http/operatorapi"
	"github.com/cqrsflow/cqrsflow/internal/http/routeapi"
	producerserver "github.com/cqrsflow/cqrsflow/producer/server"
	queryserver "github.com/cqrsflow/cqrsflow/query/server"
)

// Endpoints returns the endpoints that every program has.
func Endpoints() []api.Endpoint {
	return slices.Concat(operatorapi.Endpoints(), producerserver.Endpoints(), queryserver.Endpoints(),
		[]api.Endpoint{api.PrincipalRoute.Endpoint}, documents.Table.Endpoints())
}

// addRoutes adds the routes of everything that is configured.
func (a *API) addRoutes() error {
	cfg := &a.cfg
	var custom []api.Route
	for _, route := range cfg.CustomRoutes.Routes {
		handler := routeapi.New(route, cfg.CustomRoutes, cfg.Logger)
		custom = append(custom, api.Route{Endpoint: route.Endpoint(), Handle: handler.Serve})
	}

	for _, route := range cfg.Routes {
		isDeclared := func(e api.Endpoint) bool { return e.String() == route.String() }
		if !slices.ContainsFunc(cfg.FeatureEndpoints, isDeclared) { // A gateway would not forward its requests.
			return configErrorf("a feature serves %s, which is missing from its Endpoints", route)
		}
	}

	core := a.coreRoutes()
	for _, route := range slices.Concat(custom, core) {
		a.endpoints = append(a.endpoints, route.Endpoint)
	}

	// The core comes last, because its variables would also match the other paths.
	return a.server.Add(slices.Concat(custom, cfg.Routes, core)...)
}

// coreRoutes returns the routes of the three stages and of the documents, in the order in which /docs lists them.
func (a *API) coreRoutes() []api.Route {
	cfg := &a.cfg
	var pipeline []api.Route
	if cfg.Admin != nil {
		forOperators := consumerserver.HTTPConfig{Admin: cfg.Admin, Monitor: cfg.Monitor, Aggregates: cfg.Aggregates}
		pipeline = consumerserver.HTTPRoutes(forOperators, cfg.Guard)
	}

	singleCommand, otherCommands := producerserver.HTTPRoutes(producerserver.HTTPConfig{
		Aggregates:   cfg.Aggregates,
		Commands:     cfg.Commands,
		Check:        cfg.Check,
		Assigner:     cfg.Assigner,
		Signer:       cfg.Signer,
		Preparer:     cfg.Preparer,
		MaxBody:      cfg.MaxBody,
		MaxBatchBody: cfg.MaxBatchBody,
		MaxCommand:   cfg.MaxCommand,
		Logger:       cfg.Logger,
	}, cfg.Guard, cfg.Reads)
	queries, serveLive := queryserver.HTTPRoutes(queryserver.HTTPConfig{
		Server:        a.server,
		Authenticate:  cfg.Authenticate,
		Streams:       cfg.Streams,
		Composites:    cfg.Composites,
		Reactions:     cfg.Reactions,
		Now:           cfg.Now,
		Assigner:      cfg.Assigner,
		SignsCommands: cfg.Signer != nil,
	}, cfg.Guard, cfg.Reads)
	a.server.HandleLive(serveLive)
	return slices.Concat(pipeline, singleCommand, queries, otherCommands, []api.Route{api.PrincipalRoute},
		documents.Table.Routes(&a.documents))
}
