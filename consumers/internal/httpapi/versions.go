package httpapi

import (
	"context"
	"strconv"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/operator"
)

// The verbs in this file record a request in the store, where the processes that write the read model find it. The
// process that serves the request does not have to be one of them.

var dropVersionParams = []api.QueryParam{
	api.TextParam("version", "The number of the retired version.").AsRequired(),
}

func (h *handler) listVersions(ctx context.Context, _ *api.Call) (operator.VersionList, error) {
	versions, err := h.Admin.ListVersions(ctx)
	if !h.viewerOf(ctx).seesForeign {
		for i := range versions {
			hideReasons(&versions[i].Problem, &versions[i].Unknown)
		}
	}

	return operator.VersionList{Items: orEmpty(versions)}, err
}

// size requires the same permission as countRows. It responds to other callers with an empty size instead of a denial,
// because the console polls it, and each denial adds a line to the audit log.
func (h *handler) size(ctx context.Context, call *api.Call) (operator.Size, error) {
	if !h.access.Scope(principal.FromContext(ctx), permissionRepair).IsAll() {
		return operator.Size{}, nil
	}

	return h.Admin.Size(ctx, operator.VersionRequest{Projection: call.Vars["consumer"]})
}

func (h *handler) countRows(ctx context.Context, call *api.Call) (operator.RowCountList, error) {
	counts, err := h.Admin.CountRows(ctx, operator.VersionRequest{Projection: call.Vars["consumer"]})
	return operator.RowCountList{Items: orEmpty(counts)}, err
}

func (h *handler) rebuild(ctx context.Context, call *api.Call) (operator.VersionResult, error) {
	return h.Admin.Rebuild(ctx, operator.VersionRequest{Projection: call.Vars["consumer"]})
}

func (h *handler) rollBack(ctx context.Context, call *api.Call) (operator.VersionResult, error) {
	return h.Admin.RollBack(ctx, operator.VersionRequest{Projection: call.Vars["consumer"]})
}

func (h *handler) cancelRebuild(ctx context.Context, call *api.Call) (operator.VersionResult, error) {
	return h.Admin.CancelRebuild(ctx, operator.VersionRequest{Projection: call.Vars["consumer"]})
}

func (h *handler) dropVersion(ctx context.Context, call *api.Call) (operator.VersionResult, error) {
	version, err := strconv.Atoi(call.Params.Text("version"))
	if err != nil {
		return operator.VersionResult{}, api.Malformed("version", "must be the number of a retired version")
	}

	return h.Admin.DropVersion(ctx, operator.VersionRequest{Projection: call.Vars["consumer"], Version: version})
}
