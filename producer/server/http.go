package server

import (
	"slices"

	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/producer/internal/httpapi"
)

type (
	// HTTPConfig configures the routes of commands.
	HTTPConfig = httpapi.Config
	// HTTPCommands publishes the commands that arrive over HTTP.
	HTTPCommands = httpapi.Commands
	// HTTPPreparer fills in the prepared fields of these commands.
	HTTPPreparer = httpapi.Preparer
)

// Endpoints returns the endpoints of HTTPRoutes.
func Endpoints() []api.Endpoint {
	return slices.Concat(httpapi.Command, httpapi.Outcomes, httpapi.Batch).Endpoints()
}

// HTTPRoutes returns the routes that send commands and read their outcomes. They come in two groups, because /docs
// lists the route for a single command before the queries, and the others after them.
func HTTPRoutes(cfg HTTPConfig, guard *access.Guard, service httpapi.Reads) (single, others []api.Route) {
	handler := httpapi.New(cfg, guard, service)
	if service.HasHistory() {
		others = httpapi.Outcomes.Routes(handler)
	}
	if cfg.Commands == nil {
		return nil, others
	}

	return httpapi.Command.Routes(handler), append(others, httpapi.Batch.Routes(handler)...)
}
