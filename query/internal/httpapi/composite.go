package httpapi

import (
	"net/http"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/compose"
)

// ServeComposite responds with the combined responses of other operations.
func (h *Handler) ServeComposite(call *api.Call, composite compose.Route) error {
	partProblem := composite.Serve(call.Writer, call.Request, h.cfg.Server)
	if partProblem == nil {
		return nil
	}

	problem := &api.Problem{
		Type:   partProblem.Type,
		Title:  partProblem.Title,
		Status: partProblem.Status,
		Detail: partProblem.Detail,
		Code:   partProblem.Code,
		Errors: partProblem.Errors,
	}
	if problem.Status == http.StatusServiceUnavailable {
		problem = problem.WithHeader("Retry-After", "1")
	}

	return &api.CausedProblem{Problem: problem, Cause: partProblem}
}
