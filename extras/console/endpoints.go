package console

import (
	"net/http"

	"github.com/cqrsflow/cqrsflow/extras/console/internal/pages"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// backend is the name of the console behind the gateway.
const backend = "console"

// endpoints returns the pages. They need no token, because the console sends the user's token to the API, which decides
// who may see what.
func endpoints() []api.Endpoint {
	all := []api.Endpoint{
		{Method: http.MethodGet, Path: "/"},
		{Method: http.MethodGet, Path: pages.Root, Waits: true},
		{Method: http.MethodGet, Path: pages.Root + "/{path...}", Waits: true},
		{Method: http.MethodPost, Path: pages.Root + "/{path...}", Waits: true},

		// The pages for links in mails, which work without a login.
		{Method: http.MethodGet, Path: pages.Links + "/{page}"},
		{Method: http.MethodPost, Path: pages.Links + "/{page}", Limits: []api.Limit{api.Accounts}, MaxBody: 32 << 10},
	}
	for i := range all {
		all[i].Kind = api.Page
		all[i].Permission = api.Public
		all[i].Backend = backend
	}

	return all
}
