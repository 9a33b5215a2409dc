package operator

import (
	"context"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// Admin carries out the requests of operators. It is safe for concurrent use. Each change needs jobs.WithAuthor. The
// implementation in package admin documents the methods.
//
// The texts of errors that wrap event.ErrInvalid or event.ErrNotFound are shown to the caller.
type Admin interface {
	List(ctx context.Context, name string) (ConsumerList, error)
	ListForStream(ctx context.Context, log string, stream event.StreamKey) ([]ConsumerStatus, error)
	Pause(context.Context, PauseRequest) (Changed, error)
	Resume(context.Context, ResumeRequest) (Changed, error)
	Seek(context.Context, SeekRequest) (SeekPlan, error)
	Forget(context.Context, ForgetRequest) (Changed, error)

	ListVersions(context.Context) ([]ProjectionVersion, error)
	Rebuild(context.Context, VersionRequest) (VersionResult, error)
	RollBack(context.Context, VersionRequest) (VersionResult, error)
	CancelRebuild(context.Context, VersionRequest) (VersionResult, error)
	DropVersion(context.Context, VersionRequest) (VersionResult, error)
	Size(context.Context, VersionRequest) (Size, error)
	CountRows(context.Context, VersionRequest) ([]RowCount, error)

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
