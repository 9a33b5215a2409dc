package monitor

import (
	"context"

	"github.com/cqrsflow/cqrsflow/internal/jobs"
)

// Jobs implements pipelineapi.Jobs.
func (m *Monitor) Jobs(ctx context.Context, request jobs.ListRequest) (jobs.Page, error) {
	return m.consumers.Jobs(ctx, request)
}

// Job implements pipelineapi.Jobs.
func (m *Monitor) Job(ctx context.Context, id jobs.ID) (jobs.Details, error) {
	return m.consumers.Job(ctx, id)
}

// RetryJobs implements pipelineapi.Jobs.
func (m *Monitor) RetryJobs(ctx context.Context, request jobs.ChangeRequest) (jobs.ChangeResult, error) {
	defer m.clearCache()
	return m.consumers.RetryJobs(ctx, request)
}

// DropJobs implements pipelineapi.Jobs.
func (m *Monitor) DropJobs(ctx context.Context, request jobs.ChangeRequest) (jobs.ChangeResult, error) {
	defer m.clearCache()
	return m.consumers.DropJobs(ctx, request)
}

// PlanRedo implements pipelineapi.Jobs.
func (m *Monitor) PlanRedo(ctx context.Context, selection jobs.RedoSelection) (jobs.RedoPlan, error) {
	return m.consumers.PlanRedo(ctx, selection)
}

// Redo implements pipelineapi.Jobs.
func (m *Monitor) Redo(ctx context.Context, request jobs.RedoRequest) (jobs.ChangeResult, error) {
	defer m.clearCache()
	return m.consumers.Redo(ctx, request)
}

// Actions implements pipelineapi.Jobs.
func (m *Monitor) Actions(ctx context.Context, request jobs.ActionsRequest) (jobs.ActionPage, error) {
	return m.consumers.Actions(ctx, request)
}
