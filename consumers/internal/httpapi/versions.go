package httpapi

import (
	"context"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/http/operatorapi"
	"github.com/cqrsflow/cqrsflow/internal/operator"
)

func (h *handler) ListVersions(ctx context.Context) (operator.VersionList, error) {
	list, err := h.Admin.ListVersions(ctx)
	if !h.viewerOf(ctx).seesForeign {
		for i := range list.Items {
			hideReasons(&list.Items[i].Problem, &list.Items[i].Unknown)
		}
	}

	return list, err
}

// Size requires the same permission as CountRows. It responds to other callers with an empty size instead of a denial,
// because the console polls it, and each denial adds a line to the audit log.
func (h *handler) Size(ctx context.Context, request operator.VersionRequest) (operator.Size, error) {
	if !h.guard.Scope(principal.FromContext(ctx), operatorapi.Repair).IsAll() {
		return operator.Size{}, nil
	}

	return h.Admin.Size(ctx, request)
}
