package pipelineapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/strictjson"
	"github.com/cqrsflow/cqrsflow/internal/http/api/apicore"
	"github.com/cqrsflow/cqrsflow/internal/jobs"
)

// Jobs lists and repairs the jobs of all consumers. Package consumeradmin documents the methods.
type Jobs interface {
	Jobs(context.Context, jobs.ListRequest) (jobs.Page, error)
	Job(context.Context, jobs.ID) (jobs.Details, error)
	RetryJobs(context.Context, jobs.ChangeRequest) (jobs.ChangeResult, error)
	DropJobs(context.Context, jobs.ChangeRequest) (jobs.ChangeResult, error)
	PlanRedo(context.Context, jobs.RedoSelection) (jobs.RedoPlan, error)
	Redo(context.Context, jobs.RedoRequest) (jobs.ChangeResult, error)
	Actions(context.Context, jobs.ActionsRequest) (jobs.ActionPage, error)
}

// Jobs is GET /v1/pipeline/jobs.
func (h *Handler) Jobs(call *apicore.Call) error {
	v, err := h.viewerFor(call, "pipeline.read")
	if err != nil {
		return err
	}

	request, err := ListRequestOf(call.Params)
	if err != nil {
		return err
	}

	if request.Stream != "" {
		if request.Stream, err = h.visibleStream(v, request.Stream); err != nil {
			return err
		}
	}

	request.IsVisible = v.sees
	page, err := h.pipeline.Jobs(call.Request.Context(), request)
	if err != nil {
		return operatorProblem(err)
	}

	for i, job := range page.Items {
		page.Items[i] = v.disclosedJob(job)
	}

	return call.WriteJSON(http.StatusOK, page)
}

// visibleStream returns the name of a stream with its tenant. It fails if the name is wrong or the stream is not
// visible, because an empty list would say that the stream has no unfinished work.
func (h *Handler) visibleStream(v viewer, name string) (string, error) {
	parts := strings.Split(name, "/")
	if len(parts) == 2 {
		parts = slices.Insert(parts, 0, "")
	}
	if len(parts) != 3 {
		return "", apicore.Malformed("stream", "must be [TENANT/]AGGREGATE/ID")
	}

	address := event.Address{Tenant: parts[0], Aggregate: parts[1], Stream: event.StreamID(parts[2])}
	for _, typ := range h.aggregates {
		switch address.Aggregate {
		case typ.Name, typ.Plural:
			address = typ.At(cmp.Or(address.Tenant, v.tenant), address.Stream)
			if typ.Tenanted && address.Tenant == "" {
				return "", apicore.Malformed("stream", typ.Plural+" belong to tenants; write TENANT/AGGREGATE/ID")
			}
		case typ.Boundary:
			return "", apicore.Malformed("stream", "must name an aggregate type, not a boundary")
		}
	}

	if !v.seesStream(address) {
		return "", apicore.NewProblem(apicore.CodeDenied, "You may not see the jobs of this stream.")
	}

	return address.String(), nil
}

// Job is GET /v1/pipeline/jobs/show.
func (h *Handler) Job(call *apicore.Call) error {
	v, err := h.viewerFor(call, "pipeline.read")
	if err != nil {
		return err
	}

	id, err := JobIDOf(call.Params)
	if err != nil {
		return operatorProblem(err)
	}

	details, err := h.pipeline.Job(call.Request.Context(), id)
	if err != nil && !errors.Is(err, event.ErrNotFound) {
		return operatorProblem(err)
	}

	isVisible := v.seesAllStreams // The stream of a job that is done is not known.
	if details.Job != nil {
		isVisible = v.sees(details.Job.Subject)
		details.Job = new(v.disclosedJob(*details.Job))
	}
	if err != nil || !isVisible {
		return apicore.NewProblem(apicore.CodeNotFound, "The job is done, has never existed, or is not visible to you.")
	}

	for i, action := range details.Operations {
		details.Operations[i] = v.disclosedAction(action)
	}

	if !v.seesForeign {
		details.Record = nil
	}

	return call.WriteJSON(http.StatusOK, details)
}

// Actions is GET /v1/pipeline/operations. The users of a tenant see only the history of each job.
func (h *Handler) Actions(call *apicore.Call) error {
	if err := h.service.CheckOperator(call.Request.Context(), call.Origin(), "pipeline.read"); err != nil {
		return err
	}

	v, err := h.viewerFor(call, "pipeline.read")
	if err != nil {
		return err
	}

	request, err := ActionsRequestOf(call.Params)
	if err != nil {
		return err
	}

	if request.Stream != "" {
		if request.Stream, err = h.visibleStream(v, request.Stream); err != nil {
			return err
		}
	}

	page, err := h.pipeline.Actions(call.Request.Context(), request)
	if err != nil {
		return operatorProblem(err)
	}

	for i, action := range page.Items {
		page.Items[i] = v.disclosedAction(action)
	}

	return call.WriteJSON(http.StatusOK, page)
}

// RetryJobs is POST /v1/pipeline/jobs/retry.
func (h *Handler) RetryJobs(call *apicore.Call) error {
	var request jobs.ChangeRequest
	return h.post(call, "pipeline.repair", &request, func(ctx context.Context, v viewer) (any, error) {
		request.IsVisible = v.sees
		result, err := h.pipeline.RetryJobs(ctx, request)
		return result, ChangeProblem(err)
	})
}

// DropJobs is POST /v1/pipeline/jobs/drop.
func (h *Handler) DropJobs(call *apicore.Call) error {
	var request jobs.ChangeRequest
	return h.post(call, "pipeline.control", &request, func(ctx context.Context, v viewer) (any, error) {
		request.IsVisible = v.sees
		result, err := h.pipeline.DropJobs(ctx, request)
		return result, ChangeProblem(err)
	})
}

// PlanRedo is POST /v1/pipeline/jobs/plan-redo.
func (h *Handler) PlanRedo(call *apicore.Call) error {
	var request jobs.RedoSelection
	return h.post(call, "pipeline.control", &request, func(ctx context.Context, v viewer) (any, error) {
		request.IsVisible = v.sees
		result, err := h.pipeline.PlanRedo(ctx, request)
		return result, operatorProblem(err)
	})
}

// Redo is POST /v1/pipeline/jobs/redo.
func (h *Handler) Redo(call *apicore.Call) error {
	var request jobs.RedoRequest
	return h.post(call, "pipeline.control", &request, func(ctx context.Context, v viewer) (any, error) {
		request.IsVisible = v.sees
		result, err := h.pipeline.Redo(ctx, request)
		return result, ChangeProblem(err)
	})
}

// post checks the caller's permission, decodes the body into request, and responds with the result of do.
func (h *Handler) post(
	call *apicore.Call, permission string, request any, do func(context.Context, viewer) (any, error),
) error {
	v, err := h.viewerFor(call, permission)
	if err != nil {
		return err
	}

	body, err := io.ReadAll(http.MaxBytesReader(call.Conn, call.Request.Body, MaxRequestBytes))
	if tooLarge, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return apicore.TooLarge(tooLarge.Limit)
	}
	if err != nil {
		return apicore.NewProblem(apicore.CodeMalformed, "The body could not be read completely.")
	}

	if err := strictjson.Decode(body, request); err != nil {
		return apicore.NewProblem(apicore.CodeMalformed, fmt.Sprintf("The body is not valid: %.200s", err))
	}

	result, err := do(withAuthor(call), v)
	if err != nil {
		return err
	}

	return call.WriteJSON(http.StatusOK, result)
}
