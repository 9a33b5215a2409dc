package pipelineapi

import (
	"net/http"

	"github.com/cqrsflow/cqrsflow/internal/http/api/apicore"
	"github.com/cqrsflow/cqrsflow/internal/http/api/documents"
	"github.com/cqrsflow/cqrsflow/internal/jobs"
	"github.com/cqrsflow/cqrsflow/internal/operator"
)

type routes []documents.Operation

func (a *routes) add(describe func(*documents.Builder, *apicore.Route), route apicore.Route) {
	*a = append(*a, documents.Operation{Route: route, Describe: describe})
}

// Routes returns the routes of the pipeline, followed by those of the features' operations.
func (pipeline *Handler) Routes(operations []operator.Operation) []documents.Operation {
	a := &routes{}
	a.add(documents.DescribePipeline, apicore.Route{
		Method: http.MethodGet,
		Path:   "/v1/pipeline",
		Handle: pipeline.Status,
	})

	describeRebuild := documents.DescribeConsumerOperation[Repair]("rebuildReadModel",
		"Rebuild a read model",
		"Rebuilds a read model from the log. Queries use the old version until the new version has caught up.")
	a.add(describeRebuild, apicore.Route{
		Method: http.MethodPost,
		Path:   "/v1/pipeline/{consumer}/rebuild",
		Handle: pipeline.Rebuild,
	})

	a.addConsumerRoutes(pipeline)
	a.addJobRoutes(pipeline)
	for _, operation := range operations {
		a.add(nil, apicore.Route{
			Method: operation.Method,
			Path:   operation.Path,
			Query:  apicore.TextParams(operation.Query),
			Handle: func(call *apicore.Call) error { return pipeline.ServeOperation(call, operation) },
		})
	}

	return *a
}

// addConsumerRoutes adds the operations of the subcommand `consumer`.
func (a *routes) addConsumerRoutes(pipeline *Handler) {
	describeList := documents.DescribeConsumerOperation[operator.ConsumerList]("listConsumers", "List the consumers",
		"Measures all consumers, including those that the application no longer has, or the consumers of one stream.")
	a.add(describeList, apicore.Route{
		Method: http.MethodGet,
		Path:   "/v1/pipeline/consumers",
		Query:  ConsumersParams,
		Handle: pipeline.Consumers,
	})

	post := func(action string, handle func(*apicore.Call) error, query ...apicore.QueryParam) apicore.Route {
		return apicore.Route{
			Method: http.MethodPost,
			Path:   "/v1/pipeline/{consumer}/" + action,
			Query:  query,
			Handle: handle,
		}
	}
	describeChange := documents.DescribeConsumerOperation[operator.Changed]
	a.add(describeChange("pauseConsumer", "Pause a consumer",
		"Stops a consumer in all processes until it is resumed. Its state is pausing until all of them have stopped "+
			"it."),
		post("pause", pipeline.Pause, PauseParams...))
	a.add(describeChange("resumeConsumer", "Resume a consumer", "Lets a paused consumer continue."),
		post("resume", pipeline.Resume, ResumeParams...))
	a.add(describeChange("forgetConsumer", "Forget a removed consumer",
		"Deletes the progress, the dead letters and the tables of a consumer that the application no longer has."),
		post("forget", pipeline.Forget, ForgetParams...))
	a.add(documents.DescribeConsumerOperation[operator.SeekPlan]("seekConsumer", "Move a consumer",
		"Returns what a consumer would repeat or skip from another position, and moves it there on request."),
		post("seek", pipeline.Seek, SeekParams...))
}

// addJobRoutes adds the operations of the subcommands `jobs` and `operations`.
func (a *routes) addJobRoutes(pipeline *Handler) {
	get := func(path string, handle func(*apicore.Call) error, query []apicore.QueryParam) apicore.Route {
		return apicore.Route{Method: http.MethodGet, Path: "/v1/pipeline" + path, Query: query, Handle: handle}
	}
	a.add(documents.DescribeConsumerOperation[jobs.Page]("listJobs", "List jobs",
		"The unfinished and the dropped work of all consumers, for the streams whose history the caller may read."),
		get("/jobs", pipeline.Jobs, JobsParams))
	a.add(documents.DescribeConsumerOperation[jobs.Details]("getJob", "Get a job",
		"A job, and what operators have done with it."),
		get("/jobs/show", pipeline.Job, JobParams))
	a.add(documents.DescribeConsumerOperation[jobs.ActionPage]("listOperations", "List the actions of operators",
		"The latest come first. Reasons and numbers are omitted if they can concern jobs that the caller may not see."),
		get("/operations", pipeline.Actions, ActionsParams))

	post := func(verb string, handle func(*apicore.Call) error) apicore.Route {
		return apicore.Route{Method: http.MethodPost, Path: "/v1/pipeline/jobs/" + verb, Handle: handle}
	}
	describeChange := documents.DescribeJobOperation[jobs.ChangeRequest, jobs.ChangeResult]
	a.add(describeChange("retryJobs", "Retry jobs", "Lets the consumers attempt these jobs again."),
		post("retry", pipeline.RetryJobs))
	a.add(describeChange("dropJobs", "Drop jobs",
		"Stops all further attempts. That does not prove that the earlier attempts had no effect."),
		post("drop", pipeline.DropJobs))
	a.add(documents.DescribeJobOperation[jobs.RedoSelection, jobs.RedoPlan]("planRedo", "Plan a redo",
		"Lists the past events that a subscriber or a reactor would handle again. It changes nothing."),
		post("plan-redo", pipeline.PlanRedo))
	a.add(documents.DescribeJobOperation[jobs.RedoRequest, jobs.ChangeResult]("redoEvents", "Redo past events",
		"Lets a subscriber or a reactor handle the events of a plan again."),
		post("redo", pipeline.Redo))
}
