package cqrsflow

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"os"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/producer"
)

// Config configures an App. The zero value runs everything on this machine, for callers with the setting token.
type Config struct {
	// Settings are those of docs/configuration.md, by key, such as "kafka.brokers" and "postgres.url". An environment
	// variable of the same setting takes precedence. Without these two, the App runs its own Kafka and PostgreSQL, with their
	// data in the folder "data" (default ./.cqrsflow).
	Settings map[string]string
	// Authenticate returns who sends a request to the App's handler, or an error, which refuses the request. The ID of the
	// principal must be valid as a stream ID, so it cannot be a mail address. If Authenticate is nil, the settings determine
	// whose access tokens are valid. Being authenticated permits nothing yet: what no policy permits is denied (see [Policies]),
	// unless the setting policy.mode is off.
	Authenticate func(*http.Request) (principal.Principal, error)
	// Logger defaults to slog.Default().
	Logger *slog.Logger
}

// App is cqrsflow inside a program that has a main function, a router and a login of its own. It is an [http.Handler] for the
// HTTP API, whose paths begin with /v1/. [Client] sends commands from Go. Create it with [New].
//
// Several processes can run the same App on the same servers. Then they share the work.
type App struct{ hosted *app.Hosted }

// New returns an App with these parts. It starts nothing yet. Errors explain which part or setting
// is wrong.
func New(c Config, parts ...Part) (*App, error) {
	all, err := app.Program(unwrapped(parts)...)
	if err != nil {
		return nil, err
	}
	if c.Logger == nil {
		c.Logger = slog.Default()
	}
	var authenticate func(*http.Request) (context.Context, error)
	if c.Authenticate != nil {
		authenticate = func(r *http.Request) (context.Context, error) {
			who, err := c.Authenticate(r)
			if err == nil && who.Kind != principal.Anonymous {
				if err = event.CheckStreamID(who.ID); err != nil {
					err = fmt.Errorf("the user's ID from Config.Authenticate must be valid as a stream ID; use a key or a hash: %w", err)
				}
			}
			return principal.NewContext(r.Context(), who), err
		}
	}
	h, err := app.NewHosted(c.Settings, os.Environ(), all, c.Logger, authenticate)
	if err != nil {
		return nil, err
	}
	return &App{h}, nil
}

// Run runs everything until ctx ends: it decides commands, fills read models, and runs reactors, subscribers and deadlines.
// It returns nil after an orderly stop. Stop your HTTP server first. Run can be called once.
func (a *App) Run(ctx context.Context) error { return a.hosted.Run(ctx) }

// Ready returns when commands are decided and read models are up to date. Its errors are that of ctx, or
// event.ErrUnavailable if Run has returned.
func (a *App) Ready(ctx context.Context) error { return a.hosted.Ready(ctx) }

// ServeHTTP implements http.Handler. It answers 503 until Run has started everything.
func (a *App) ServeHTTP(w http.ResponseWriter, r *http.Request) { a.hosted.ServeHTTP(w, r) }

// Get answers a query of the HTTP API from Go: a list ("/v1/tickets?customer=ada&facets=status"), a search, a state as of a time,
// or a [Query] of the program. It decodes the JSON answer into what into points to. The answer includes everything up to the
// position after, which comes with a command's result; the zero position does not wait. Policies apply to the principal in ctx
// (principal.NewContext); without one, to the service "app". Errors wrap event.ErrNotFound, event.ErrInvalid if the query is
// not valid or not permitted, or event.ErrUnavailable. If the App has not started yet, Get waits.
func (a *App) Get(ctx context.Context, path string, after event.Position, into any) error {
	return a.hosted.Get(ctx, path, after, into)
}

// Client returns a client that sends commands to an aggregate type of the App. They are sent as the principal in their
// context (principal.NewContext), or, without one, as the service "app". If the App has not started yet, they wait. Policies apply
// as over HTTP: a result has no state that the principal may not read.
func Client[S proto.Message](a *App, s *decider.Aggregate[S]) (*producer.Client[S], error) {
	return producer.NewClient(a.hosted, s)
}
