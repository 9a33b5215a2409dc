package server

import (
	"net/http"

	"github.com/cqrsflow/cqrsflow/internal/http/api/apicore"
	"github.com/cqrsflow/cqrsflow/internal/http/api/commandapi"
	"github.com/cqrsflow/cqrsflow/internal/http/api/documents"
)

type (
	// HTTPConfig configures the routes of commands.
	HTTPConfig = commandapi.Config
	// HTTPCommands publishes the commands that arrive over HTTP.
	HTTPCommands = commandapi.Commands
	// HTTPPreparer fills in the prepared fields of these commands.
	HTTPPreparer = commandapi.Preparer
)

// HTTPRoutes returns the routes that send commands and read their outcomes. They come in two groups, because /docs
// lists the route for a single command before the queries, and the others after them.
func HTTPRoutes(cfg HTTPConfig, service commandapi.Reads) (single, others documents.Operations) {
	commands := commandapi.New(cfg, service)
	if service.HasHistory() {
		others = outcomeRoutes(commands)
	}
	if cfg.Commands == nil {
		return nil, others
	}

	single.Add(documents.DescribeCommands, apicore.Route{
		Method: http.MethodPost,
		Path:   "/v1/{aggregates}/{id}/{command}",
		Handle: commands.Send,
	})
	others.Add(documents.DescribeBatch, apicore.Route{
		Method:    http.MethodPost,
		Path:      "/v1/commands",
		Anonymous: commands.AnonymousMaySend,
		Handle:    commands.SendBatch,
	})
	return single, others
}

// outcomeRoutes returns the operations that read the outcomes of commands from the history.
func outcomeRoutes(commands *commandapi.Handler) (routes documents.Operations) {
	routes.Add(documents.DescribeOutcomes, apicore.Route{
		Method: http.MethodGet,
		Path:   "/v1/{aggregates}/{id}/commands",
		Query:  commandapi.OutcomeParams,
		Live:   true,
		Handle: commands.ListOutcomes,
	})

	content := apicore.ChoiceParam("content", "With `true`, the response also contains the command itself.", "true")
	routes.Add(documents.DescribeOutcome, apicore.Route{
		Method: http.MethodGet,
		Path:   "/v1/{aggregates}/{id}/commands/{commandId}",
		Query:  []apicore.QueryParam{content},
		Handle: commands.GetOutcome,
	})
	return routes
}
