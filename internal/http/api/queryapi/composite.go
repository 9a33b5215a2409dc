package queryapi

import (
	"net/http"

	"github.com/cqrsflow/cqrsflow/internal/http/api/apicore"
	"github.com/cqrsflow/cqrsflow/internal/http/compose"
)

// ServeComposite responds with the combined responses of other operations.
func (h *Handler) ServeComposite(call *apicore.Call, composite compose.Route) error {
	partProblem := composite.Serve(call.Writer, call.Request, h.cfg.Server)
	if partProblem == nil {
		return nil
	}

	problem := &apicore.Problem{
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

	return &apicore.CausedProblem{Problem: problem, Cause: partProblem}
}
