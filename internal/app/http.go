package app

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access/authn"
	"github.com/cqrsflow/cqrsflow/internal/app/apiserver"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/httpserver"
	"github.com/cqrsflow/cqrsflow/internal/http/sse"
	"github.com/cqrsflow/cqrsflow/internal/process"
)

// newPublicPort creates what the handlers on the public port share.
func (a *App) newPublicPort(env *process.Env, ports *ports, verifiers []authn.Verifier) (program.PublicPort, error) {
	streams, err := openStreams(env)
	if err != nil {
		return program.PublicPort{}, err
	}

	public := program.PublicPort{
		Verifiers:     verifiers,
		Login:         a.options.Login,
		Streams:       streams,
		AwaitRequests: ports.serving.Wait,
	}
	if env.Public() {
		public.Authenticator, err = a.newAuthenticator(verifiers)
	}

	return public, err
}

// openStreams returns the tracker for the connections of live queries. When the process stops, these
// connections are closed first, and their clients reconnect to another process.
func openStreams(env *process.Env) (*sse.Streams, error) {
	streams := sse.New(sse.Config{
		Max:       env.Settings.Roles.MaxLiveQueries,
		PerCaller: env.Settings.Roles.MaxLiveQueriesPerCaller,
		Proxies:   env.Proxies(),
	})
	env.Group.Go(lifecycle.Intake, "live queries", func(ctx context.Context) error {
		<-ctx.Done()
		streams.Close()
		return nil
	})

	opts := prometheus.GaugeOpts{
		Name: "cqrsflow_live_queries",
		Help: "Open live queries, and other server-sent events and WebSockets through the gateway.",
	}
	return streams, env.Register(prometheus.NewGaugeFunc(opts, func() float64 { return float64(streams.Len()) }))
}

// newAuthenticator returns the authenticator for requests on the public port. It accepts the tokens that the verifiers
// accept. It also uses the application's Login function or, if there is none, accepts the operator's token.
func (a *App) newAuthenticator(verifiers []authn.Verifier) (authn.Authenticator, error) {
	settings := a.settings
	login := a.options.Login
	cfg := authn.Config{Verifiers: verifiers, Login: login}
	if login == nil {
		cfg.Operator = secret.Of(settings.Client.Token)
		cfg.Service = program.CommandLine
	}

	cannotAuthenticate := login == nil && settings.Client.Token == "" && len(verifiers) == 0
	if cannotAuthenticate {
		var alternatives []string
		if !a.options.Standalone {
			alternatives = append(alternatives, "cqrsflow.Config.Authenticate")
		}

		for _, key := range []string{"oidc.providers", "identity.jwks_url", "identity.token_keys"} {
			if settings.Exists(key) {
				alternatives = append(alternatives, settings.Name(key))
			}
		}

		alternatives = append(alternatives, settings.Name("token"))
		return nil, fmt.Errorf("%w: callers cannot be authenticated: the public roles need %s",
			event.ErrConfig, strings.Join(alternatives, ", or "))
	}

	authenticator, err := authn.New(cfg)
	if err != nil {
		return nil, settings.InvalidValue("token", err)
	}

	return authenticator, nil
}

// handlersOf returns the handlers of backends by name.
func handlersOf(backends []program.Backend) map[string]http.Handler {
	handlers := map[string]http.Handler{}
	for _, backend := range backends {
		handlers[backend.Name] = backend.Handler
	}

	return handlers
}

// withoutGateway returns the handler of the public port for a process without the role "gateway".
func withoutGateway(env *process.Env, backends []program.Backend) (http.Handler, error) {
	origins, err := httpserver.NewOrigins(env.Settings.Roles.Origins)
	if err != nil {
		return nil, env.Settings.InvalidValue("http.origins", err)
	}

	direct := router{backends: backends}
	direct.api, _ = handlersOf(backends)[config.RoleAPI].(*apiserver.API)
	return origins.Protect(httpserver.Trust(env.Keys, env.Log, direct), direct.isPublicRoute), nil
}

// router passes requests directly to the backends of the process.
type router struct {
	backends []program.Backend
	// api is nil in a process without the role "api".
	api *apiserver.API
}

// ServeHTTP passes a request to the backend that has its path, or a path above it that ends in a slash. All other
// requests go to the "api" role. It does not normalize paths.
func (rt router) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	matches := func(path string) bool {
		isBelow := strings.HasSuffix(path, "/") && strings.HasPrefix(r.URL.Path, path)
		return r.URL.Path == path || isBelow
	}
	for _, backend := range rt.backends {
		if slices.ContainsFunc(backend.Paths, matches) {
			backend.Handler.ServeHTTP(w, r)
			return
		}
	}

	if rt.api == nil {
		api.NewProblem(api.CodeNotFound, "There is nothing at this path.").Write(w, r, api.TraceOf(r.Header).TraceID)
		return
	}

	rt.api.ServeHTTP(w, r)
}

// isPublicRoute reports whether a request is for a public route that this process serves.
func (rt router) isPublicRoute(r *http.Request) bool { return rt.api != nil && rt.api.IsPublicRoute(r) }
