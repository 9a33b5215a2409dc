package app

import (
	"context"
	"fmt"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access/authn"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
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
