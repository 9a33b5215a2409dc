package httpapi

import (
	"net/http"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// Command is the endpoint that sends one command.
var Command = api.Table[*Handler]{{
	Method: http.MethodPost, Path: "/v1/{aggregates}/{id}/{command}", Kind: api.Command,
	Permission: api.ByHandler, Handle: (*Handler).send,
	ID: "command",
}}

// Batch is the endpoint that sends many commands.
var Batch = api.Table[*Handler]{{
	Method: http.MethodPost, Path: "/v1/commands", Kind: api.Batch,
	Permission: api.ByHandler, Handle: (*Handler).sendBatch,
	Limits: []api.Limit{api.Lines}, MaxBody: api.DefaultMaxBatchBody,
	ID: "publishCommands", Tag: "batches", Summary: "Publish up to 1,000 commands",
	About: "One command per line. The response has one line per command, in the same order. Each line is the " +
		"response to a single command, with an additional `status`. Commands to the same aggregate are decided in " +
		"the order of their lines.",
}}

// Outcomes are the endpoints that read the outcomes of commands from the history.
var Outcomes = api.Table[*Handler]{
	{
		Method: http.MethodGet, Path: "/v1/{aggregates}/{id}/commands", Kind: api.Query, Live: true,
		Permission: api.ByHandler, Handle: (*Handler).listOutcomes, Params: outcomeParams,
		ID: "listCommandsOf", Summary: "List the commands to the stream",
		About: "The commands with their outcomes, latest first. To see commands of other callers that appended no " +
			"events, the caller needs the permission for the history of all streams. Get a single outcome to " +
			"see the state on which a refused command was decided.",
		Responses: api.Returns[api.CommandList](),
	},
	{
		Method: http.MethodGet, Path: "/v1/{aggregates}/{id}/commands/{commandId}", Kind: api.Query, EncodedSlash: true,
		Permission: api.ByHandler, Handle: (*Handler).getOutcome,
		Params: []api.Param{
			api.PathParam("commandId", "The command's ID."),
			api.ChoiceParam("content", "With `true`, the response also contains the command itself.", "true"),
			api.TextParam("offset", "Selects one of the requests with this ID, as in the header Location of a 202. "+
				"The default is the request that was accepted, or else the last one."),
		},
		ID: "outcomeOf", Summary: "Get the outcome of a command",
		About: "The body is the same as in the response to the command. The status is 200, whatever the " +
			"outcome was.",
		Responses: api.Returns[api.Outcome](),
		Problems:  []string{api.CodeCommandNotFound, api.CodeUndecodable, api.CodeIncomplete},
	},
}
