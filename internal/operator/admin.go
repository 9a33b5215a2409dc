package operator

import (
	"context"

	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// Admin carries out the requests of operators. It is safe for concurrent use. Each change needs jobs.WithAuthor. The
// implementation in package admin documents the methods, and package operatorapi declares their endpoints.
//
// The texts of errors that wrap event.ErrInvalid or event.ErrNotFound are shown to the caller.
type Admin interface {
	ConsumerAdmin
	VersionAdmin
	JobAdmin
}

// JobAdmin has the verbs for jobs, and for the recorded actions of operators.
type JobAdmin interface {
	Jobs(context.Context, jobs.ListRequest) (jobs.Page, error)
	Job(context.Context, jobs.ID) (jobs.Details, error)
	FinishedJobs(context.Context, jobs.FinishedRequest) (jobs.FinishedPage, error)
	RetryJobs(context.Context, jobs.ChangeRequest) (jobs.ChangeResult, error)
	DropJobs(context.Context, jobs.ChangeRequest) (jobs.ChangeResult, error)
	PlanRedo(context.Context, jobs.RedoSelection) (jobs.RedoPlan, error)
	Redo(context.Context, jobs.RedoRequest) (jobs.ChangeResult, error)
	Actions(context.Context, jobs.ActionsRequest) (jobs.ActionPage, error)
}

// Monitor measures the processors and consumers in all processes. It is safe for concurrent use.
type Monitor interface {
	// Status returns the latest measurements. It is cheap enough to call often.
	Status(context.Context) (*PipelineStatus, error)
	// ClearCache makes the next call of Status measure again.
	ClearCache()
}
