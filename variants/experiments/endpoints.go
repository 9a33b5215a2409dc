package experiments

import (
	"net/http"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/variants/experiments/internal/experiment"
)

// readAction is the action in policies that permits the queries.
const readAction = "experiments.read"

var statuses = []string{experiment.Defined, experiment.Running, experiment.Stopped}

// table has the queries of the HTTP API.
var table = api.Table[handler]{
	{
		Method: http.MethodGet, Path: "/v1/experiments", Kind: api.Query,
		Permission: api.AllRows(readAction), Handle: handler.list,
		Params: []api.Param{
			api.ChoiceParam("status", "Only experiments with this status.", statuses...),
			api.LimitParam, api.CursorParam,
		},
		ID: "listExperiments", Tag: "experiments", Summary: "List experiments",
		Responses: api.Returns[api.StatePage](), Of: aggregate,
	},
	{
		Method: http.MethodGet, Path: "/v1/experiments/{id}", Kind: api.Query,
		Permission: api.AllRows(readAction), Handle: handler.get,
		ID: "getExperiment", Tag: "experiments", Summary: "Get an experiment",
		About:     "The ETag is the experiment's version.",
		Responses: api.Returns[api.State](), Of: aggregate, Problems: []string{api.CodeNotFound},
	},
	{
		Method: http.MethodGet, Path: "/v1/experiments/{id}/results", Kind: api.Query,
		Permission: api.AllRows(readAction), Handle: handler.results,
		ID: "experimentResults", Tag: "experiments", Summary: "Get the results of an experiment",
		About: "The verdict according to the plan, and the numbers behind it. The verdict is `blocked`, with " +
			"reasons, if the numbers cannot be trusted.",
		Responses: api.Returns[experiment.Report](), Problems: []string{api.CodeNotFound},
	},
	{
		Method: http.MethodGet, Path: "/v1/experiments/{id}/assignment", Kind: api.Query, NoReadModel: true,
		Permission: api.ByHandler, Handle: handler.assignment,
		Params: []api.Param{
			api.TextParam("unit", "The ID of the customer, stream or user, depending on the unit of the plan.").
				AsRequired(),
		},
		ID: "experimentAssignment", Tag: "experiments", Summary: "Get the variant that a unit sees",
		About: "The variant is computed from the plan, and is the same on every server. This request changes " +
			"nothing: a unit counts only once it sends a command.",
		Responses: api.Returns[experiment.Shown](), Problems: []string{api.CodeNotFound},
	},
}

// endpoints returns the queries, and the commands that change a plan. The API serves these commands like those of any
// aggregate, but the gateway audits them.
func endpoints() []api.Endpoint {
	all := table.Endpoints()
	for _, command := range []string{"define", "start", "widen", "stop"} {
		all = append(all, api.Endpoint{
			Method: http.MethodPost, Path: "/v1/experiments/{id}/" + command, Kind: api.Command,
			Permission: api.ByHandler, Audit: true,
		})
	}

	return all
}
