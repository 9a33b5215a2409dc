package queryapi

import (
	"net/http"

	"github.com/cqrsflow/cqrsflow/internal/http/api/apicore"
	"github.com/cqrsflow/cqrsflow/internal/http/compose"
)

// ServeComposite responds with the combined responses of other operations.
func (h *Handler) ServeComposite(c *apicore.Call, composite compose.Route) error {
	failed := composite.Serve(c.Writer, c.Request, h.cfg.Server)
	if failed == nil {
		return nil
	}

	p := &apicore.Problem{
		Type:   failed.Type,
		Title:  failed.Title,
		Status: failed.Status,
		Detail: failed.Detail,
		Code:   failed.Code,
		Errors: failed.Errors,
	}
	if p.Status == http.StatusServiceUnavailable {
		p = p.WithHeader("Retry-After", "1")
	}

	return &apicore.CausedProblem{Problem: p, Cause: failed}
}
