package httpapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"reflect"

	"github.com/cqrsflow/cqrsflow/internal/base/strictjson"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// The actions in the policies.
const (
	permissionRead    = "pipeline.read"
	permissionRepair  = "pipeline.repair"
	permissionControl = "pipeline.control"
)

// routes are the routes of both ports, in the order in which /docs lists them. The gateway's routes.yaml needs a line
// for each of them, with its limits.
var routes = []route{
	{
		method: http.MethodGet, path: "",
		permission: permissionRead, hasETag: true,
		endpoint: withoutBody((*handler).status),
		id:       "getPipeline", summary: "Get the status of the pipeline",
		about: "The throughput of commands and events, and the progress of all consumers, in all processes.",
	},

	// The subcommand `consumer`.
	{
		method: http.MethodGet, path: "/consumers", query: consumersParams,
		permission: permissionRead,
		endpoint:   withoutBody((*handler).listConsumers),
		id:         "listConsumers", summary: "List the consumers",
		about: "Measures all consumers, including those that the application no longer has, or the consumers of " +
			"one stream.",
	},
	{
		method: http.MethodPost, path: "/{consumer}/pause", query: pauseParams,
		permission: permissionControl,
		endpoint:   withoutBody((*handler).pause),
		id:         "pauseConsumer", summary: "Pause a consumer",
		about: "Stops a consumer in all processes until it is resumed. Its state is pausing until all of them " +
			"have stopped it.",
	},
	{
		method: http.MethodPost, path: "/{consumer}/resume", query: resumeParams,
		permission: permissionControl,
		endpoint:   withoutBody((*handler).resume),
		id:         "resumeConsumer", summary: "Resume a consumer",
		about: "Lets a paused consumer continue.",
	},
	{
		method: http.MethodPost, path: "/{consumer}/forget", query: forgetParams,
		permission: permissionControl,
		endpoint:   withoutBody((*handler).forget),
		id:         "forgetConsumer", summary: "Forget a removed consumer",
		about: "Deletes the progress, the dead letters and the tables of a consumer that the application no " +
			"longer has.",
	},
	{
		method: http.MethodPost, path: "/{consumer}/seek", query: seekParams,
		permission: permissionControl,
		endpoint:   withoutBody((*handler).seek),
		id:         "seekConsumer", summary: "Move a consumer",
		about: "Returns what a consumer would repeat or skip from another position, and moves it there on " +
			"request.",
	},

	// The subcommand `projection`.
	{
		method: http.MethodGet, path: "/versions",
		permission: permissionRead,
		endpoint:   withoutBody((*handler).listVersions),
		id:         "listVersions", summary: "List the versions of read models",
		about: "The versions of all projections and search indexes, with their progress.",
	},
	{
		method: http.MethodPost, path: "/{consumer}/rebuild",
		permission: permissionRepair,
		endpoint:   withoutBody((*handler).rebuild),
		id:         "rebuildReadModel", summary: "Rebuild a read model",
		about: "Rebuilds a read model from the log. Queries use the old version until the new version has " +
			"caught up.",
	},
	{
		method: http.MethodGet, path: "/{consumer}/size",
		permission: permissionRead,
		endpoint:   withoutBody((*handler).size),
		id:         "getReadModelSize", summary: "Get the size of a read model",
		about: "The numbers of rows or documents in the active version. Large tables are estimated. The numbers " +
			"cover all streams and tenants, so the response is empty unless the caller also has pipeline.repair.",
	},
	{
		method: http.MethodGet, path: "/{consumer}/row-counts",
		permission: permissionRepair,
		endpoint:   withoutBody((*handler).countRows),
		id:         "countRows", summary: "Count the rows of a read model",
		about: "Compares the tables of the active version with those of the version that it has replaced. This " +
			"reads the whole tables.",
	},
	{
		method: http.MethodPost, path: "/{consumer}/rollback",
		permission: permissionControl,
		endpoint:   withoutBody((*handler).rollBack),
		id:         "rollBackReadModel", summary: "Roll back a read model",
		about: "Lets the version that the last rebuild replaced catch up with the log, and then makes it active " +
			"again.",
	},
	{
		method: http.MethodPost, path: "/{consumer}/cancel-rebuild",
		permission: permissionControl,
		endpoint:   withoutBody((*handler).cancelRebuild),
		id:         "cancelRebuild", summary: "Cancel a rebuild",
		about: "Stops building the new version. Queries keep using the active version.",
	},
	{
		method: http.MethodPost, path: "/{consumer}/drop-version", query: dropVersionParams,
		permission: permissionControl,
		endpoint:   withoutBody((*handler).dropVersion),
		id:         "dropVersion", summary: "Delete a retired version",
		about: "Deletes the tables of a version that queries no longer use. A rollback to it is then " +
			"impossible.",
	},

	// The subcommands `jobs` and `operations`. The users of a tenant see the actions only in the history of each job.
	{
		method: http.MethodGet, path: "/jobs", query: jobsParams,
		permission: permissionRead, admitsTenants: true,
		endpoint: withoutBody((*handler).listJobs),
		id:       "listJobs", summary: "List jobs",
		about: "The unfinished and the dropped work of all consumers, for the streams whose history the caller " +
			"may read.",
	},
	{
		method: http.MethodGet, path: "/jobs/show", query: jobParams,
		permission: permissionRead, admitsTenants: true,
		endpoint: withoutBody((*handler).showJob),
		id:       "getJob", summary: "Get a job",
		about: "A job, what operators have done with it, and when a subscriber has finished it.",
	},
	{
		method: http.MethodGet, path: "/jobs/finished", query: finishedParams,
		permission: permissionRead, admitsTenants: true,
		endpoint: withoutBody((*handler).listFinishedJobs),
		id:       "listFinishedJobs", summary: "List finished jobs",
		about: "The latest come first, for the streams whose history the caller may read. " + jobs.FinishedCaveat,
	},
	{
		method: http.MethodGet, path: "/operations", query: actionsParams,
		permission: permissionRead,
		endpoint:   withoutBody((*handler).listActions),
		id:         "listOperations", summary: "List the actions of operators",
		about: "The latest come first. Reasons and numbers are omitted if they can concern jobs that the caller " +
			"may not see.",
	},
	{
		method: http.MethodPost, path: "/jobs/retry",
		permission: permissionRepair, admitsTenants: true,
		endpoint: withBody((*handler).retryJobs),
		id:       "retryJobs", summary: "Retry jobs",
		about: "Lets the consumers attempt these jobs again.",
	},
	{
		method: http.MethodPost, path: "/jobs/drop",
		permission: permissionControl, admitsTenants: true,
		endpoint: withBody((*handler).dropJobs),
		id:       "dropJobs", summary: "Drop jobs",
		about: "Stops all further attempts. That does not prove that the earlier attempts had no effect.",
	},
	{
		method: http.MethodPost, path: "/jobs/plan-redo",
		permission: permissionControl, admitsTenants: true, changesNothing: true,
		endpoint: withBody((*handler).planRedo),
		id:       "planRedo", summary: "Plan a redo",
		about: "Lists the past events that a subscriber or a reactor would handle again. It changes nothing.",
	},
	{
		method: http.MethodPost, path: "/jobs/redo",
		permission: permissionControl, admitsTenants: true,
		endpoint: withBody((*handler).redo),
		id:       "redoEvents", summary: "Redo past events",
		about: "Lets a subscriber or a reactor handle the events of a plan again.",
	},
}

// route is an operation of the API.
type route struct {
	// path is relative to operator.Prefix.
	method, path string
	query        []api.QueryParam
	endpoint

	// permission is the action that the policies must grant to a caller of the public port.
	permission string
	// admitsTenants means that a policy can grant the permission to the users of a tenant. The handler must then limit
	// the request to what its viewer sees.
	admitsTenants bool
	// changesNothing marks a POST that only reads.
	changesNothing bool
	// hasETag lets callers that poll revalidate the response.
	hasETag bool

	// id, summary and about are for the OpenAPI document.
	id, summary, about string
}

// endpoint is a method of the handler, together with the types of its bodies for the OpenAPI document.
type endpoint struct {
	handle func(*handler, context.Context, *api.Call) (any, error)
	// body is nil if the request has no body.
	body, response reflect.Type
}

// withoutBody returns the endpoint for a method that reads its request from the URL.
func withoutBody[Response any](method func(*handler, context.Context, *api.Call) (Response, error)) endpoint {
	handle := func(h *handler, ctx context.Context, call *api.Call) (any, error) { return method(h, ctx, call) }
	return endpoint{handle: handle, response: reflect.TypeFor[Response]()}
}

// withBody returns the endpoint for a method whose request is a JSON body.
func withBody[Request, Response any](method func(*handler, context.Context, Request) (Response, error)) endpoint {
	handle := func(h *handler, ctx context.Context, call *api.Call) (any, error) {
		var request Request
		if err := decodeBody(call, &request); err != nil {
			return nil, err
		}

		return method(h, ctx, request)
	}
	return endpoint{handle: handle, body: reflect.TypeFor[Request](), response: reflect.TypeFor[Response]()}
}

func decodeBody(call *api.Call, request any) error {
	body, err := io.ReadAll(http.MaxBytesReader(call.Conn, call.Request.Body, operator.MaxRequestBytes))
	if tooLarge, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return api.TooLarge(tooLarge.Limit)
	}
	if err != nil {
		return api.NewProblem(api.CodeMalformed, "The body could not be read completely.")
	}

	if err := strictjson.Decode(body, request); err != nil {
		return api.NewProblem(api.CodeMalformed, fmt.Sprintf("The body is not valid: %.200s", err))
	}

	return nil
}
