package api

import (
	"net/http"

	"github.com/cqrsflow/cqrsflow/event/principal"
)

// PrincipalRoute returns the caller's identity, for every method of authentication.
var PrincipalRoute = Route{
	Method: http.MethodGet, Path: "/v1/principal", Permission: LoggedIn, Handle: getPrincipal,
	ID: "getPrincipal", Tag: "principal", Summary: "Get the caller",
	About:     "The caller's identity and effective roles, regardless of how the caller was authenticated.",
	Responses: Returns[Principal](),
}

func getPrincipal(c *Call) error {
	caller := principal.FromContext(c.Request.Context())
	return c.WriteJSON(http.StatusOK, Principal{
		Kind:   string(caller.Kind),
		ID:     caller.ID,
		Roles:  append([]string{}, caller.Roles...), // never nil, so that the JSON is [] instead of null
		Tenant: principal.Tenant(c.Request.Context()),
	})
}

// Principal is the sender of a request.
type Principal struct {
	Kind   string   `json:"kind" doc:"user or service; empty if callers are not authenticated." example:"user"`
	ID     string   `json:"id" doc:"The user's ID. Streams name the users in their relations, such as the owner, by this ID."`
	Roles  []string `json:"roles" nullable:"false"`
	Tenant string   `json:"tenant,omitempty" doc:"The tenant in which the request is carried out; absent if there is none."`
}
