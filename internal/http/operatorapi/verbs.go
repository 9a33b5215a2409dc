package operatorapi

import (
	"net/http"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// The actions in the policies.
const (
	Read    = "pipeline.read"
	Repair  = "pipeline.repair"
	Control = "pipeline.control"
)

// longTimeout is the gateway's timeout for the verbs that wait for other processes, or that read whole tables.
const longTimeout = 80 * time.Second

// The status, and the verbs for consumers of all kinds.
var (
	Status = add(Verb[None, *operator.PipelineStatus]{
		Method: http.MethodGet, Path: "", Permission: api.Operator(Read),
		ID: "getPipeline", Summary: "Get the status of the pipeline",
		About: "The throughput of commands and events, and the progress of all consumers, in all processes.",
		do:    withoutRequest(Service.Status), hasETag: true,
	})

	ListConsumers = add(Verb[operator.ListRequest, operator.ConsumerList]{
		Method: http.MethodGet, Path: "/consumers", Permission: api.Operator(Read),
		ID: "listConsumers", Summary: "List the consumers",
		About: "Measures all consumers, including those that the application no longer has, or the consumers of one " +
			"stream.",
		do: Service.List,
		fields: func(r *operator.ListRequest) []field {
			return []field{
				text(&r.Consumer, "consumer",
					"Only the consumer with this name. This cannot be combined with a stream."),
				text(&r.Aggregate, "aggregate", "The aggregate type or boundary of the stream."),
				text(&r.Stream, "stream", "Only the consumers of this stream: ID, TENANT/ID, or its name in the "+
					"status of the pipeline. This requires the parameter aggregate."),
			}
		},
	})

	Pause = add(Verb[operator.PauseRequest, operator.Changed]{
		Method: http.MethodPost, Path: "/{consumer}/pause", Permission: api.Operator(Control),
		ID: "pauseConsumer", Summary: "Pause a consumer",
		About: "Stops a consumer in all processes until it is resumed. Its state is pausing until all of them have " +
			"stopped it.",
		do: Service.Pause,
		fields: func(r *operator.PauseRequest) []field {
			return []field{
				consumerInPath(&r.Consumer),
				text(&r.Reason, "reason", "Why the consumer is paused, for other operators."),
			}
		},
	})

	Resume = add(Verb[operator.ResumeRequest, operator.Changed]{
		Method: http.MethodPost, Path: "/{consumer}/resume", Permission: api.Operator(Control),
		ID: "resumeConsumer", Summary: "Resume a consumer",
		About: "Lets a paused consumer continue.",
		do:    Service.Resume,
		fields: func(r *operator.ResumeRequest) []field {
			return []field{
				consumerInPath(&r.Consumer),
				flag(&r.Yes, "yes", "true confirms what the consumer may repeat. It is required after a loss."),
			}
		},
	})

	Forget = add(Verb[operator.ForgetRequest, operator.Changed]{
		Method: http.MethodPost, Path: "/{consumer}/forget", Permission: api.Operator(Control),
		ID: "forgetConsumer", Summary: "Forget a removed consumer",
		About: "Deletes the progress, the dead letters and the tables of a consumer that the application no longer " +
			"has.",
		do: Service.Forget,
		fields: func(r *operator.ForgetRequest) []field {
			return []field{
				consumerInPath(&r.Consumer),
				flag(&r.Yes, "yes",
					"true deletes the state. Otherwise the request fails, and says what it would delete."),
			}
		},
	})

	Seek = add(Verb[operator.SeekRequest, operator.SeekPlan]{
		Method: http.MethodPost, Path: "/{consumer}/seek", Permission: api.Operator(Control),
		ID: "seekConsumer", Summary: "Move a consumer",
		About: "Returns what a consumer would repeat or skip from another position, and moves it there on request.",
		do:    Service.Seek,
		fields: func(r *operator.SeekRequest) []field {
			return []field{
				consumerInPath(&r.Consumer),
				longText(&r.To, "to", "start, end, a date, or a time in RFC 3339. An inbound topic also accepts "+
					"committed, and offsets such as 0=17,2=40. Required."),
				flag(&r.All, "all", "true moves all partitions, even if only some of them wait for an operator."),
				flag(&r.Yes, "yes", "true executes the seek, which requires a pause. Otherwise nothing is changed."),
				longText(&r.Confirm, "confirm", "The confirmation of a plan for the same target. The seek then goes "+
					"to exactly the offsets of that plan, and fails if it would repeat or skip anything else."),
				text(&r.RepeatRejected, "repeatRejected",
					"The value of rejected.confirmation in the plan, if the plan has one."),
			}
		},
	})
)

// The verbs for the versions of read models.
var (
	ListVersions = add(Verb[None, operator.VersionList]{
		Method: http.MethodGet, Path: "/versions", Permission: api.Operator(Read),
		ID: "listVersions", Summary: "List the versions of read models",
		About: "The versions of all projections and search indexes, with their progress.",
		do:    withoutRequest(Service.ListVersions),
	})

	Rebuild = add(Verb[operator.VersionRequest, operator.VersionResult]{
		Method: http.MethodPost, Path: "/{consumer}/rebuild", Permission: api.Operator(Repair),
		ID: "rebuildReadModel", Summary: "Rebuild a read model",
		About:  "Rebuilds a read model from the log. Queries use the old version until the new version has caught up.",
		do:     Service.Rebuild,
		fields: readModelInPath,
	})

	Size = add(Verb[operator.VersionRequest, operator.Size]{
		Method: http.MethodGet, Path: "/{consumer}/size", Permission: api.Operator(Read),
		ID: "getReadModelSize", Summary: "Get the size of a read model",
		About: "The numbers of rows or documents in the active version. Large tables are estimated. The numbers " +
			"cover all streams and tenants, so the response is empty unless the caller also has pipeline.repair.",
		do:     Service.Size,
		fields: readModelInPath,
	})

	CountRows = add(Verb[operator.VersionRequest, operator.RowCountList]{
		Method: http.MethodGet, Path: "/{consumer}/row-counts", Permission: api.Operator(Repair), Timeout: longTimeout,
		ID: "countRows", Summary: "Count the rows of a read model",
		About: "Compares the tables of the active version with those of the version that it has replaced. This reads " +
			"the whole tables.",
		do:     Service.CountRows,
		fields: readModelInPath,
	})

	RollBack = add(Verb[operator.VersionRequest, operator.VersionResult]{
		Method: http.MethodPost, Path: "/{consumer}/rollback", Permission: api.Operator(Control),
		ID: "rollBackReadModel", Summary: "Roll back a read model",
		About: "Lets the version that the last rebuild replaced catch up with the log, and then makes it active " +
			"again.",
		do:     Service.RollBack,
		fields: readModelInPath,
	})

	CancelRebuild = add(Verb[operator.VersionRequest, operator.VersionResult]{
		Method: http.MethodPost, Path: "/{consumer}/cancel-rebuild", Permission: api.Operator(Control),
		Timeout: longTimeout,
		ID:      "cancelRebuild", Summary: "Cancel a rebuild",
		About:  "Stops building the new version. Queries keep using the active version.",
		do:     Service.CancelRebuild,
		fields: readModelInPath,
	})

	DropVersion = add(Verb[operator.VersionRequest, operator.VersionResult]{
		Method: http.MethodPost, Path: "/{consumer}/drop-version", Permission: api.Operator(Control),
		Timeout: longTimeout,
		ID:      "dropVersion", Summary: "Delete a retired version",
		About: "Deletes the tables of a version that queries no longer use. A rollback to it is then impossible.",
		do:    Service.DropVersion,
		fields: func(r *operator.VersionRequest) []field {
			return []field{
				consumerInPath(&r.Projection),
				number(&r.Version, api.TextParam("version", "The number of the retired version.").AsRequired(),
					"must be the number of a retired version"),
			}
		},
	})
)

func readModelInPath(r *operator.VersionRequest) []field {
	return []field{consumerInPath(&r.Projection)}
}

// The verbs for jobs. A policy can grant most of them to the users of a tenant, who see the actions of operators only
// in the history of each job.
var (
	ListJobs = add(Verb[jobs.ListRequest, jobs.Page]{
		Method: http.MethodGet, Path: "/jobs", Permission: api.AllRows(Read), Timeout: longTimeout,
		ID: "listJobs", Summary: "List jobs",
		About: "The unfinished and the dropped work of all consumers, for the streams whose history the caller may " +
			"read.",
		do: Service.Jobs,
		fields: func(r *jobs.ListRequest) []field {
			return []field{
				list(&r.IDs, "id", "The IDs of jobs, separated by commas."),
				text(&r.Consumer, "consumer", "The name of a consumer."),
				list(&r.States, "state", "Any of waiting, blocked, dead and dropped, separated by commas."),
				text(&r.Tenant, "tenant", "The tenant of the stream."),
				text(&r.Stream, "stream", "The stream, as [TENANT/]AGGREGATE/ID."),
				longText(&r.Error, "error", "A part of the error, or the whole error of a group."),
				instant(&r.From, "from", "Only jobs that entered their state at or after this time or day."),
				instant(&r.Before, "before", "Only jobs that entered their state before this time or day."),
				limit(&r.Limit),
				cursor(&r.Cursor),
			}
		},
	})

	GetJob = add(Verb[jobs.ID, jobs.Details]{
		Method: http.MethodGet, Path: "/jobs/show", Permission: api.AllRows(Read),
		ID: "getJob", Summary: "Get a job",
		About: "A job, what operators have done with it, and when a subscriber has finished it.",
		do:    Service.Job,
		fields: func(id *jobs.ID) []field {
			f := longText(id, "id", "The ID of the job.")
			f.Required = true
			return []field{f}
		},
	})

	ListFinishedJobs = add(Verb[jobs.FinishedRequest, jobs.FinishedPage]{
		Method: http.MethodGet, Path: "/jobs/finished", Permission: api.AllRows(Read),
		ID: "listFinishedJobs", Summary: "List finished jobs",
		About: "The latest come first, for the streams whose history the caller may read. " + jobs.FinishedCaveat,
		do:    Service.FinishedJobs,
		fields: func(r *jobs.FinishedRequest) []field {
			return []field{
				text(&r.ID, "id", "The ID of a job."),
				text(&r.Consumer, "consumer", "The name of a subscriber."),
				text(&r.Tenant, "tenant", "The tenant of the stream."),
				text(&r.Stream, "stream", "The stream, as [TENANT/]AGGREGATE/ID."),
				instant(&r.From, "from", "Only jobs that finished at or after this time or day."),
				instant(&r.Before, "before", "Only jobs that finished before this time or day."),
				limit(&r.Limit),
				cursor(&r.Cursor),
			}
		},
	})

	ListActions = add(Verb[jobs.ActionsRequest, jobs.ActionPage]{
		Method: http.MethodGet, Path: "/operations", Permission: api.Operator(Read),
		ID: "listOperations", Summary: "List the actions of operators",
		About: "The latest come first. Reasons and numbers are omitted if they can concern jobs that the caller may " +
			"not see.",
		do: Service.Actions,
		fields: func(r *jobs.ActionsRequest) []field {
			return []field{
				text(&r.Consumer, "consumer", "The name of a consumer."),
				text(&r.Stream, "stream",
					"Only the verbs that have applied to jobs of this stream: [TENANT/]AGGREGATE/ID."),
				limit(&r.Limit),
				text(&r.Cursor, "cursor", api.CursorParam.Description),
			}
		},
	})

	RetryJobs = add(Verb[jobs.ChangeRequest, jobs.ChangeResult]{
		Method: http.MethodPost, Path: "/jobs/retry", Permission: api.AllRows(Repair), Timeout: longTimeout,
		ID: "retryJobs", Summary: "Retry jobs",
		About: "Lets the consumers attempt these jobs again.",
		do:    Service.RetryJobs,
	})

	DropJobs = add(Verb[jobs.ChangeRequest, jobs.ChangeResult]{
		Method: http.MethodPost, Path: "/jobs/drop", Permission: api.AllRows(Control), Timeout: longTimeout,
		ID: "dropJobs", Summary: "Drop jobs",
		About: "Stops all further attempts. That does not prove that the earlier attempts had no effect.",
		do:    Service.DropJobs,
	})

	PlanRedo = add(Verb[jobs.RedoSelection, jobs.RedoPlan]{
		Method: http.MethodPost, Path: "/jobs/plan-redo", Permission: api.AllRows(Control), Timeout: longTimeout,
		ID: "planRedo", Summary: "Plan a redo",
		About: "Lists the past events that a subscriber or a reactor would handle again. It changes nothing.",
		do:    Service.PlanRedo, changesNothing: true,
	})

	Redo = add(Verb[jobs.RedoRequest, jobs.ChangeResult]{
		Method: http.MethodPost, Path: "/jobs/redo", Permission: api.AllRows(Control), Timeout: longTimeout,
		ID: "redoEvents", Summary: "Redo past events",
		About: "Lets a subscriber or a reactor handle the events of a plan again.",
		do:    Service.Redo,
	})
)
