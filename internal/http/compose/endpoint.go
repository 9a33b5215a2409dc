package compose

import (
	"net/http"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// Endpoint returns the declaration of the route. Each part is checked as a request of the caller.
func (r Route) Endpoint() api.Endpoint {
	about := "The response has a member for each of these requests, which are sent in parallel, as the caller. " +
		"If an optional request fails, its member is null, and `errors` contains its problem.\n"
	for _, part := range r.Parts {
		about += "\n- `" + part.Name + "`: `GET " + part.Get + "`"
		if part.Optional {
			about += " (optional)"
		}
	}

	return api.Endpoint{
		Method: http.MethodGet, Path: r.Path, Kind: api.Query, Permission: api.ByHandler,
		Params: r.QueryParams(), Timeout: r.Timeout,
		ID: "composite_" + api.IDOfPath(r.Path), Tag: api.TagOfPath(r.Path), Summary: r.Summary, About: about,
		Responses: api.Returns[map[string]any](), Problems: []string{api.CodeNotFound},
	}
}
