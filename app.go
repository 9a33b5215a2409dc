package cqrsflow

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"os"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/producer"
)

// App is cqrsflow inside a program that has a main function, a router and a login of its own. It is an [http.Handler]
// for the HTTP API, whose paths begin with /v1/, for its documents /docs and /openapi.json, and for the paths of its
// features, such as /console/. From Go, [Client] sends commands, and [Read] and [Ask] query. Create it with [New].
//
// Several processes can run the same App on the same servers. Then they share the work.
type App struct{ app *app.App }

// New returns an App with these parts. It starts nothing yet. Errors wrap event.ErrConfig, and name the part, the field
// or the variable that is wrong.
func New(c Config, parts ...Part) (*App, error) {
	a, err := newApp(c, parts)
	return a, event.OneCategory(err)
}

func newApp(c Config, parts []Part) (*App, error) {
	program, err := app.NewProgram(parts...)
	if err != nil {
		return nil, err
	}

	o := app.Options{
		Embed:   program.Feature("embedded") != nil,
		Login:   c.Authenticate,
		Logger:  cmp.Or(c.Logger, slog.Default()),
		Metrics: c.Metrics,
	}
	if c.TracerProvider != nil {
		o.Tracer = c.TracerProvider.Tracer("github.com/cqrsflow/cqrsflow")
	}

	in := config.Input{Schema: program.Schema, Program: c, Kafka: c.Kafka, Postgres: c.Postgres, Environ: os.Environ()}
	s, err := config.Load(in)
	in.Dev = err == nil && o.Embed && !s.Has("kafka.brokers")
	if in.Dev { // some defaults differ for an embedded Kafka
		s, err = config.Load(in)
	}
	if err != nil {
		return nil, err
	}
	if len(s.Roles.Roles) == 0 {
		s.Roles.Roles = program.Schema.RoleNames()
	}

	a, err := app.New(program, s, o)
	if err != nil && !o.Embed && !s.Has("kafka.brokers") {
		err = fmt.Errorf("%w\nfor development, add the part embedded.Servers() instead", err)
	}
	if err != nil {
		return nil, err
	}

	return &App{a}, nil
}

// FromContext returns the App that has called a subscriber with ctx, so that the subscriber can use [Read], [Ask] and
// [Client]. It returns nil for any other context.
func FromContext(ctx context.Context) *App {
	if a := app.FromContext(ctx); a != nil {
		return &App{a}
	}

	return nil
}

// Run runs everything until ctx ends: it decides commands, fills read models, and runs reactors, subscribers and
// deadlines. It returns nil after an orderly stop. Stop your HTTP server first. Run can be called once.
func (a *App) Run(ctx context.Context) error { return event.OneCategory(a.app.Run(ctx)) }

// Ready returns when commands are decided and read models are up to date. It does not wait for the backlog of a
// subscriber, nor for a read model or reactor that keeps failing; /readyz reports these. Its errors are that of ctx, or
// event.ErrUnavailable if Run has returned.
func (a *App) Ready(ctx context.Context) error { return event.OneCategory(a.app.Ready(ctx)) }

// ServeHTTP implements http.Handler. It answers 503 until Run has started everything.
func (a *App) ServeHTTP(w http.ResponseWriter, r *http.Request) { a.app.ServeHTTP(w, r) }

// Client returns a client that sends commands to an aggregate type of the App. They are sent as the principal in their
// context (principal.NewContext), or, without one, as the service "app". If the App has not started yet, they wait.
// Policies apply as over HTTP: a result has no state that the principal may not read.
func Client[S proto.Message](a *App, s *decider.Aggregate[S]) (*producer.Client[S], error) {
	return producer.NewClient(a.app, s)
}
