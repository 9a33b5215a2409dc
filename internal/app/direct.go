package app

import (
	"net/http"

	"github.com/cqrsflow/cqrsflow/internal/app/apiserver"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/httpserver"
)

// withoutGateway returns the handler of the public port for a process without the role "gateway".
func withoutGateway(services *program.Services, backends map[string]http.Handler) (http.Handler, error) {
	origins, err := httpserver.NewOrigins(services.Settings.Roles.Origins)
	if err != nil {
		return nil, services.Settings.InvalidValue("http.origins", err)
	}

	direct := router{backends: map[string]http.Handler{}}
	direct.api, _ = backends[config.RoleAPI].(*apiserver.API)
	for _, endpoint := range services.Program.FeatureEndpoints() {
		if root := api.RootOfPath(endpoint.Path); root != "" && endpoint.Backend != "" {
			direct.backends[root] = backends[endpoint.Backend]
		}
	}

	return origins.Protect(httpserver.Trust(services.Keys, services.Log, direct), direct.isPublicRoute), nil
}

// router passes requests directly to the backends of the process.
type router struct {
	// backends are those of features, by the roots of their paths. A backend that runs elsewhere is nil.
	backends map[string]http.Handler
	// api serves all other paths. It is nil in a process without the role "api".
	api *apiserver.API
}

// ServeHTTP does not normalize paths.
func (rt router) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch backend := rt.backends[api.RootOfPath(r.URL.Path)]; {
	case backend != nil:
		backend.ServeHTTP(w, r)
	case rt.api != nil:
		rt.api.ServeHTTP(w, r)
	default:
		api.NewProblem(api.CodeNotFound, "There is nothing at this path.").Write(w, r, api.TraceOf(r.Header).TraceID)
	}
}

// isPublicRoute reports whether a request is for a public route that this process serves.
func (rt router) isPublicRoute(r *http.Request) bool { return rt.api != nil && rt.api.IsPublicRoute(r) }
