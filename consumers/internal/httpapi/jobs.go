package httpapi

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

func (h *handler) Jobs(ctx context.Context, request jobs.ListRequest) (page jobs.Page, err error) {
	v := h.viewerOf(ctx)
	if request.Stream, err = h.visibleStream(v, request.Stream); err != nil {
		return page, err
	}

	request.IsVisible = v.sees
	if page, err = h.Admin.Jobs(ctx, request); err != nil {
		return page, err
	}

	for i, job := range page.Items {
		page.Items[i] = v.disclosedJob(job)
	}

	return page, nil
}

func (h *handler) FinishedJobs(ctx context.Context, request jobs.FinishedRequest) (page jobs.FinishedPage, err error) {
	v := h.viewerOf(ctx)
	if request.Stream, err = h.visibleStream(v, request.Stream); err != nil {
		return page, err
	}

	request.Visible = v.visibility()
	return h.Admin.FinishedJobs(ctx, request)
}

// visibleStream returns the name of a stream with its tenant, or "" for no name. It fails if the name is wrong or the
// stream is not visible, because an empty list would say that the stream has no unfinished work.
func (h *handler) visibleStream(v viewer, name string) (string, error) {
	if name == "" {
		return "", nil
	}

	parts := strings.Split(name, "/")
	if len(parts) == 2 {
		parts = slices.Insert(parts, 0, "")
	}
	if len(parts) != 3 {
		return "", api.Malformed("stream", "must be [TENANT/]AGGREGATE/ID")
	}

	address := event.Address{Tenant: parts[0], Aggregate: parts[1], Stream: event.StreamID(parts[2])}
	for _, typ := range h.aggregates {
		switch address.Aggregate {
		case typ.Name, typ.Plural:
			address = typ.At(cmp.Or(address.Tenant, v.tenant), address.Stream)
			if typ.Tenanted && address.Tenant == "" {
				return "", api.Malformed("stream", typ.Plural+" belong to tenants; write TENANT/AGGREGATE/ID")
			}
		case typ.Boundary:
			return "", api.Malformed("stream", "must name an aggregate type, not a boundary")
		}
	}

	if !v.seesStream(address) {
		return "", api.NewProblem(api.CodeDenied, "You may not see the jobs of this stream.")
	}

	return address.String(), nil
}

func (h *handler) Job(ctx context.Context, id jobs.ID) (jobs.Details, error) {
	id, err := jobs.ParseID(string(id))
	if err != nil {
		return jobs.Details{}, err
	}

	details, err := h.Admin.Job(ctx, id)
	if err != nil && !errors.Is(err, event.ErrNotFound) {
		return jobs.Details{}, err
	}

	v := h.viewerOf(ctx)
	if err != nil && v.seesForeign { // The reason can name the consumers, or the role that a process needs.
		return jobs.Details{}, err
	}

	isVisible := v.seesAllStreams // Operations alone do not reveal the stream of a job.
	if len(details.Finished) > 0 {
		isVisible = v.sees(details.Finished[0].Subject)
	}
	if details.Job != nil {
		isVisible = v.sees(details.Job.Subject)
		details.Job = new(v.disclosedJob(*details.Job))
	}
	if err != nil || !isVisible {
		return jobs.Details{}, api.NewProblem(api.CodeNotFound,
			"The job is done, has never existed, or is not visible to you.")
	}

	for i, action := range details.Operations {
		details.Operations[i] = v.disclosedAction(action)
	}

	if !v.seesForeign {
		details.Record = nil
	}

	return details, nil
}

func (h *handler) Actions(ctx context.Context, request jobs.ActionsRequest) (page jobs.ActionPage, err error) {
	v := h.viewerOf(ctx)
	if request.Stream, err = h.visibleStream(v, request.Stream); err != nil {
		return page, err
	}

	if page, err = h.Admin.Actions(ctx, request); err != nil {
		return page, err
	}

	for i, action := range page.Items {
		page.Items[i] = v.disclosedAction(action)
	}

	return page, nil
}

func (h *handler) RetryJobs(ctx context.Context, request jobs.ChangeRequest) (jobs.ChangeResult, error) {
	request.IsVisible = h.viewerOf(ctx).sees
	return h.Admin.RetryJobs(ctx, request)
}

func (h *handler) DropJobs(ctx context.Context, request jobs.ChangeRequest) (jobs.ChangeResult, error) {
	request.IsVisible = h.viewerOf(ctx).sees
	return h.Admin.DropJobs(ctx, request)
}

func (h *handler) PlanRedo(ctx context.Context, request jobs.RedoSelection) (jobs.RedoPlan, error) {
	request.IsVisible = h.viewerOf(ctx).sees
	return h.Admin.PlanRedo(ctx, request)
}

func (h *handler) Redo(ctx context.Context, request jobs.RedoRequest) (jobs.ChangeResult, error) {
	request.IsVisible = h.viewerOf(ctx).sees
	return h.Admin.Redo(ctx, request)
}
