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
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/auth"
	"github.com/cqrsflow/cqrsflow/internal/http/httpproblem"
	"github.com/cqrsflow/cqrsflow/internal/http/httpserver"
	"github.com/cqrsflow/cqrsflow/internal/http/sse"
	"github.com/cqrsflow/cqrsflow/internal/http/trace"
	"github.com/cqrsflow/cqrsflow/internal/security/secret"
)

// Mount adds a backend: a handler behind the gateway, which without one serves these paths, and those below a path that
// ends in a slash.
func (p *Process) Mount(name string, h http.Handler, paths ...string) {
	p.Backends[name] = h
	for _, path := range paths {
		p.mounted[path] = h
	}
}

// route passes a request to the handler that is mounted at its path, or at a path above it that ends in a slash. It
// does not normalize paths.
func (p *Process) route(w http.ResponseWriter, r *http.Request) {
	for path, handler := range p.mounted {
		if r.URL.Path == path || strings.HasSuffix(path, "/") && strings.HasPrefix(r.URL.Path, path) {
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

// openStreams prepares live queries. They end first when the process stops, and their clients connect to another.
func (p *Process) openStreams(context.Context) error {
	p.Streams = sse.New(sse.Config{
		Max:       p.Settings.Roles.Live,
		PerCaller: p.Settings.Roles.LivePerCaller,
		Proxies:   p.Proxies(),
	})
	p.Group.Go(lifecycle.Intake, "live queries", func(ctx context.Context) error {
		<-ctx.Done()
		p.Streams.Close()
		return nil
	})
	return p.Register(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "cqrsflow_live_queries",
		Help: "Open live queries, and other server-sent events through the gateway.",
	},
		func() float64 { return float64(p.Streams.Len()) }))
}

// startHTTP starts to serve the backends on the public port, through this process's gateway or for one on another host.
func (p *Process) startHTTP(context.Context) error {
	if p.Handler == nil {
		origins, err := auth.NewOrigins(p.Settings.Roles.Origins)
		if err != nil {
			return p.Settings.Wrong("http.origins", err)
		}

		p.Handler = origins.Protect(auth.Trust(p.Keys, p.Log, http.HandlerFunc(p.route)))
	}

	if p.public.server != nil { // Otherwise the application serves the handler.
		p.public.start(p.Group)
	}

	return nil
}

// AwaitRequests returns when the public port has answered its last request. Call it while the process stops.
func (p *Process) AwaitRequests() { p.public.serving.Wait() }

// Authenticator returns what authenticates requests on the public port: the Verifiers, and the program's login or else
// the operator's token.
func (p *Process) Authenticator() (auth.Authenticator, error) {
	s := p.Settings
	c := auth.Config{Verifiers: p.Verifiers, Login: p.Login}
	if p.Login == nil {
		c.Operator = secret.Of(s.Client.Token)
		c.Service = CommandLine
	}

	if p.Login == nil && s.Client.Token == "" && len(p.Verifiers) == 0 {
		var ways []string
		if !p.Standalone {
			ways = append(ways, "cqrsflow.Config.Authenticate")
		}

		for _, key := range []string{"oidc.providers", "identity.jwks_url", "identity.token_keys"} {
			if s.Exists(key) {
				ways = append(ways, s.Name(key))
			}
		}

		return nil, fmt.Errorf("%w: callers cannot be authenticated: the public roles need %s",
			event.ErrConfig, strings.Join(append(ways, s.Name("token")), ", or "))
	}

	a, err := auth.New(c)
	if err != nil {
		return nil, s.Wrong("token", err)
	}

	return a, nil
}

// Authenticate returns the Authenticator in the form that backends take.
func (p *Process) Authenticate() (api.Authenticate, error) {
	a, err := p.Authenticator()
	return func(r *http.Request) (context.Context, error) {
		caller, err := a.Authenticate(r.Context(), r)
		return principal.NewContext(r.Context(), caller.Principal), err
	}, err
}

// Proxies returns those in front of this process.
func (p *Process) Proxies() httpserver.Proxies {
	var out httpserver.Proxies
	for _, text := range p.Settings.Roles.Proxies {
		if n, err := config.ParseNetwork(text); err == nil { // the setting has been checked
			out = append(out, n)
		}
	}

	return out
}
