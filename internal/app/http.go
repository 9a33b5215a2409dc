package app

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/http/api/apicore"
	"github.com/cqrsflow/cqrsflow/internal/http/auth"
	"github.com/cqrsflow/cqrsflow/internal/http/httpproblem"
	"github.com/cqrsflow/cqrsflow/internal/http/httpserver"
	"github.com/cqrsflow/cqrsflow/internal/http/sse"
	"github.com/cqrsflow/cqrsflow/internal/http/trace"
	"github.com/cqrsflow/cqrsflow/internal/security/secret"
)

// Mount adds a backend: a handler behind the gateway. In a process without a gateway, the handler serves the given
// paths. A path that ends in a slash includes all paths below it.
func (p *Process) Mount(name string, h http.Handler, paths ...string) {
	p.Backends[name] = h
	for _, path := range paths {
		p.mounted[path] = h
	}
}

// route passes a request to the handler that is mounted at its path, or at a path above it that ends in a slash. All
// other requests go to the "api" role. route does not normalize paths.
func (p *Process) route(w http.ResponseWriter, r *http.Request) {
	for path, handler := range p.mounted {
		isBelow := strings.HasSuffix(path, "/") && strings.HasPrefix(r.URL.Path, path)
		if r.URL.Path == path || isBelow {
			handler.ServeHTTP(w, r)
			return
		}
	}

	if p.Backends[config.RoleAPI] == nil {
		httpproblem.NotFound("There is nothing at this path.").Write(w, r, trace.Of(r.Header).TraceID)
		return
	}

	p.Backends[config.RoleAPI].ServeHTTP(w, r)
}

// openStreams creates p.Streams, which tracks the connections of live queries. When the process stops, these
// connections are closed first, and their clients reconnect to another process.
func (p *Process) openStreams(context.Context) error {
	p.Streams = sse.New(sse.Config{
		Max:       p.Settings.Roles.MaxLiveQueries,
		PerCaller: p.Settings.Roles.MaxLiveQueriesPerCaller,
		Proxies:   p.Proxies(),
	})
	p.Group.Go(lifecycle.Intake, "live queries", func(ctx context.Context) error {
		<-ctx.Done()
		p.Streams.Close()
		return nil
	})

	opts := prometheus.GaugeOpts{
		Name: "cqrsflow_live_queries",
		Help: "Open live queries, and other server-sent events through the gateway.",
	}
	return p.Register(prometheus.NewGaugeFunc(opts, func() float64 { return float64(p.Streams.Len()) }))
}

// startHTTP starts serving the backends on the public port. If the gateway runs in this process, it has already set
// p.Handler. Otherwise, startHTTP creates a handler that passes requests directly to the backends.
func (p *Process) startHTTP(context.Context) error {
	if p.Handler == nil {
		origins, err := auth.NewOrigins(p.Settings.Roles.Origins)
		if err != nil {
			return p.Settings.InvalidValue("http.origins", err)
		}

		backends := auth.Trust(p.Keys, p.Log, http.HandlerFunc(p.route))
		p.Handler = origins.Protect(backends, p.isPublicRoute)
	}

	if p.public.server != nil { // Otherwise the application serves the handler.
		p.public.start(p.Group)
	}

	return nil
}

// AwaitRequests waits until the public port has finished its last request. Call it while the process is stopping.
func (p *Process) AwaitRequests() { p.public.serving.Wait() }

// Authenticator returns the authenticator for requests on the public port. It accepts the tokens that p.Verifiers
// accept. It also uses the application's Login function or, if there is none, accepts the operator's token.
func (p *Process) Authenticator() (auth.Authenticator, error) {
	settings := p.Settings
	cfg := auth.Config{Verifiers: p.Verifiers, Login: p.Login}
	if p.Login == nil {
		cfg.Operator = secret.Of(settings.Client.Token)
		cfg.Service = CommandLine
	}

	cannotAuthenticate := p.Login == nil && settings.Client.Token == "" && len(p.Verifiers) == 0
	if cannotAuthenticate {
		var alternatives []string
		if !p.Standalone {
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

	authenticator, err := auth.New(cfg)
	if err != nil {
		return nil, settings.InvalidValue("token", err)
	}

	return authenticator, nil
}

// Authenticate returns the Authenticator as the function type that backends use.
func (p *Process) Authenticate() (apicore.Authenticate, error) {
	authenticator, err := p.Authenticator()
	if err != nil {
		return nil, err
	}

	return func(r *http.Request) (context.Context, error) {
		caller, err := authenticator.Authenticate(r.Context(), r)
		return principal.NewContext(r.Context(), caller.Principal), err
	}, nil
}

// Proxies returns the trusted proxies in front of this process.
func (p *Process) Proxies() httpserver.Proxies {
	var proxies httpserver.Proxies
	for _, text := range p.Settings.Roles.Proxies {
		if network, err := config.ParseNetwork(text); err == nil { // The setting was validated when it was loaded.
			proxies = append(proxies, network)
		}
	}

	return proxies
}
