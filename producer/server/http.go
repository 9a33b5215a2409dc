package server

import (
	"net/http"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/documents"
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

// HTTPRoutes returns the routes that send commands and read their outcomes. They come in two groups, because /docs
// lists the route for a single command before the queries, and the others after them.
func HTTPRoutes(cfg HTTPConfig, service httpapi.Reads) (single, others documents.Operations) {
	commands := httpapi.New(cfg, service)
	if service.HasHistory() {
		others = outcomeRoutes(commands)
	}
	if cfg.Commands == nil {
		return nil, others
	}

	single.Add(documents.DescribeCommands, api.Route{
		Method: http.MethodPost,
		Path:   "/v1/{aggregates}/{id}/{command}",
		Handle: commands.Send,
	})
	others.Add(documents.DescribeBatch, api.Route{
		Method:    http.MethodPost,
		Path:      "/v1/commands",
		Anonymous: commands.AnonymousMaySend,
		Handle:    commands.SendBatch,
	})
	return single, others
}

// outcomeRoutes returns the operations that read the outcomes of commands from the history.
func outcomeRoutes(commands *httpapi.Handler) (routes documents.Operations) {
	routes.Add(documents.DescribeOutcomes, api.Route{
		Method: http.MethodGet,
		Path:   "/v1/{aggregates}/{id}/commands",
		Query:  httpapi.OutcomeParams,
		Live:   true,
		Handle: commands.ListOutcomes,
	})

	content := api.ChoiceParam("content", "With `true`, the response also contains the command itself.", "true")
	offset := api.TextParam("offset", "Selects one of the requests with this ID, as in the header Location of a 202. "+
		"The default is the request that was accepted, or else the last one.")
	routes.Add(documents.DescribeOutcome, api.Route{
		Method: http.MethodGet,
		Path:   "/v1/{aggregates}/{id}/commands/{commandId}",
		Query:  []api.QueryParam{content, offset},
		Handle: commands.GetOutcome,
	})
	return routes
}
