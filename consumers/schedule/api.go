package schedule

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers/schedule/internal/scheduler"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/consumeradmin"
	"github.com/cqrsflow/cqrsflow/internal/contract"
	"github.com/cqrsflow/cqrsflow/internal/http/api/apicore"
	"github.com/cqrsflow/cqrsflow/internal/http/api/pipelineapi"
	"github.com/cqrsflow/cqrsflow/internal/http/apidoc"
	"github.com/cqrsflow/cqrsflow/internal/jobs"
	"github.com/cqrsflow/cqrsflow/internal/operator"
)

// schedulesPath is below /v1/pipeline, so that an application can still have an aggregate type called "schedule".
const schedulesPath = "/v1/pipeline/schedules"

// scheduleList is the response to GET /v1/pipeline/schedules.
type scheduleList struct {
	Items []scheduler.ScheduleStatus `json:"items" nullable:"false"`
}

// operations returns the HTTP operations for operators, which the subcommand and the console use.
func operations(schedules *scheduler.Scheduler, admin *consumeradmin.Admin) []operator.Operation {
	list := operator.Operation{
		Operation: apidoc.Operation{
			Method:   http.MethodGet,
			Path:     schedulesPath,
			ID:       "listSchedules",
			Tag:      "pipeline",
			Summary:  "List the schedules",
			Private:  true,
			Status:   http.StatusOK,
			Response: scheduleList{Items: []scheduler.ScheduleStatus{exampleStatus}},
		},
		Handle: func(ctx context.Context, _ map[string]string) (any, error) {
			items, err := schedules.List(ctx)
			return scheduleList{Items: items}, err
		},
	}

	run := action(admin, "run", "Run a schedule now",
		func(ctx context.Context, args map[string]string) (scheduler.ScheduleStatus, error) {
			return schedules.RunNow(ctx, args["name"])
		})
	run.About = "Repeats a failing occurrence at once. If no occurrence is due, it adds one at the current time."

	skip := action(admin, "skip", "Skip the next occurrence of a schedule",
		func(ctx context.Context, args map[string]string) (scheduler.ScheduleStatus, error) {
			at, _ := time.Parse(time.RFC3339, args["at"]) // action has checked it. It is zero if it is absent.
			return schedules.Skip(ctx, args["name"], at)
		})
	skip.About = "If the occurrence is running, its run is canceled."
	skip.Query = map[string]string{"at": "The time of the occurrence (RFC 3339). It is required unless that is due."}

	reset := action(admin, "reset", "Forget the progress of a schedule",
		func(ctx context.Context, args map[string]string) (scheduler.ScheduleStatus, error) {
			return schedules.Reset(ctx, args["name"])
		})
	reset.About = "Gives up all occurrences that are due. If the application still has the schedule, it starts now."

	return []operator.Operation{list, run, skip, reset}
}

// exampleStatus is shown in the API documentation.
var exampleStatus = scheduler.ScheduleStatus{
	Name:     "statements",
	Cron:     "0 2 1 * *",
	Location: "UTC",
	State:    "idle",
	Next:     time.Date(2026, time.March, 1, 2, 0, 0, 0, time.UTC),
}

// action returns an operation that records and makes a change of a schedule, and responds with its new status.
func action(
	admin *consumeradmin.Admin,
	verb, summary string,
	change func(ctx context.Context, args map[string]string) (scheduler.ScheduleStatus, error),
) operator.Operation {
	return operator.Operation{
		Operation: apidoc.Operation{
			Method:   http.MethodPost,
			Path:     schedulesPath + "/{name}/" + verb,
			ID:       verb + "Schedule",
			Tag:      "pipeline",
			Summary:  summary,
			Private:  true,
			Status:   http.StatusOK,
			Response: exampleStatus,
			Problems: []string{apicore.CodeNotFound},
		},
		Handle: func(ctx context.Context, args map[string]string) (any, error) {
			if contract.CheckName(args["name"]) != nil {
				return nil, problemOf(event.ErrNotFound)
			}

			if _, err := time.Parse(time.RFC3339, args["at"]); err != nil && args["at"] != "" {
				return nil, apicore.Malformed("at", "must be a time like 2026-03-01T02:00:00Z")
			}

			var status scheduler.ScheduleStatus
			recorded := jobs.Action{Verb: jobs.Verb("schedule " + verb), Consumer: args["name"], Details: args["at"]}
			err := admin.Perform(ctx, recorded, func() (err error) {
				status, err = change(ctx, args)
				return err
			})
			return status, problemOf(err)
		},
	}
}

// problemOf converts the errors that operators can cause into problems.
func problemOf(err error) error {
	if conflict, ok := errors.AsType[*scheduler.ConflictError](err); ok {
		return cqrsflow.Problem(http.StatusConflict, "schedule_conflict", conflict.Detail)
	}

	if errors.Is(err, event.ErrNotFound) {
		return apicore.NewProblem(apicore.CodeNotFound,
			"The application has no schedule with this name; `schedule list` shows the names.")
	}

	return pipelineapi.ChangeProblem(err)
}
