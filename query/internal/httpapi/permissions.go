package httpapi

import (
	"net/http"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
)

// Permissions has the endpoint with which a client finds out what to offer to its user.
var Permissions = api.Table[*Handler]{
	{
		Method: http.MethodGet, Path: "/v1/principal/permissions",
		Permission: api.LoggedIn, Handle: (*Handler).getPermissions,
		ID: "getPermissions", Tag: "principal", Summary: "List what the caller may do",
		About: "The commands, lists and custom queries that the policies permit for at least some streams or rows. " +
			"A request for a particular stream can still be denied.",
		Responses: api.ReturnsExample(http.StatusOK, reads.Permitted{
			Commands: map[string][]string{"order": {"place", "pay"}},
			Lists:    []string{"order"},
			Queries:  []string{"/v1/sales/daily"},
		}),
	},
}

func (h *Handler) getPermissions(call *api.Call) error {
	return call.WriteJSON(http.StatusOK, h.service.Permitted(call.Request.Context()))
}
