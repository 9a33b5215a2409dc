package cqrsflow

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"os"

	"github.com/jackc/pgx/v5/pgxpool"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/hidden"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/model/transport"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/producer"
)

// App runs cqrsflow inside an application that has its own main function, router and login. Create it with [New].
//
// App is an [http.Handler]. It serves the HTTP API below /v1/, the API documentation at /docs and /openapi.json, and
// the paths of its features, such as /console/. In Go, [Client] sends commands, and [Read] and [RunQuery] run queries.
//
// Several processes can run the same App with the same Kafka cluster and database, and then share the work.
type App struct{ handle }

type handle = hidden.Value[*app.App]

// New returns an App that consists of the given parts. It starts nothing; call [App.Run] for that. Errors wrap
// [event.ErrConfig], and name the invalid part, field or environment variable.
func New(c Config, parts ...Part) (*App, error) {
	a, err := newApp(c, parts)
	return a, wire.OneCategory(err)
}

func newApp(c Config, parts []Part) (*App, error) {
	prog, err := program.New(parts...)
	if err != nil {
		return nil, err
	}

	options := app.Options{
		Login:   c.Authenticate,
		Logger:  cmp.Or(c.Logger, slog.Default()),
		Metrics: c.Metrics,
	}
	embed := prog.Feature("embedded") != nil
	if embed {
		options.Embedding = new(process.Embedding)
	}

	if c.TracerProvider != nil {
		options.Tracer = c.TracerProvider.Tracer("github.com/cqrsflow/cqrsflow")
	}

	settings, err := loadSettings(c, prog.Schema, embed)
	if err != nil {
		return nil, err
	}

	a, err := app.New(prog, settings, options)
	if err != nil && !embed && !settings.Has("kafka.brokers") {
		return nil, fmt.Errorf("%w\nfor development, add the part embedded.Part() instead", err)
	}
	if err != nil {
		return nil, err
	}

	return &App{hidden.Of(a)}, nil
}

// loadSettings combines c with the environment, the configuration file and the defaults.
func loadSettings(c Config, schema *config.Schema, hasEmbeddedServers bool) (*config.Settings, error) {
	input := config.Input{Schema: schema, AppConfig: c, Kafka: c.Kafka, Postgres: c.Postgres, Environ: os.Environ()}
	settings, err := config.Load(input)
	if err != nil {
		return nil, err
	}

	// Some defaults differ for an embedded Kafka, and only the loaded settings show whether Kafka is embedded.
	if hasEmbeddedServers && !settings.Has("kafka.brokers") {
		input.Dev = true
		settings, err = config.Load(input)
		if err != nil {
			return nil, err
		}
	}

	if len(settings.Roles.Roles) == 0 {
		settings.Roles.Roles = schema.RoleNames()
	}

	return settings, nil
}

// FromContext returns the App that has called the application's code with ctx, such as a subscriber, the handler of a
// [Route] or a function of [Prepare], so that the code can use [Read], [RunQuery] and [Client]. It returns nil for any
// other context.
func FromContext(ctx context.Context) *App {
	if a := app.FromContext(ctx); a != nil {
		return &App{hidden.Of(a)}
	}

	return nil
}

// Privileged returns the same App for code that works for the application itself, such as a main function that creates
// initial data. If the context of a command or a read has no principal, the result acts as the service "app", which may
// do everything. Without Privileged, such a call fails with [event.ErrConfig], so that code which has lost the context
// of its caller gains no permissions.
//
// Workers, subscribers and inbound handlers do not need Privileged, because their contexts have the
// principal "app". Do not use the result in code that serves a request.
func (a *App) Privileged() *App { return &App{hidden.Of(app.Of(a).Privileged())} }

// Run decides commands, and runs projections, reactors, subscribers and deadlines, until ctx ends. It returns nil after
// an orderly shutdown. Stop your HTTP server before you cancel ctx. Run must be called only once.
func (a *App) Run(ctx context.Context) error { return wire.OneCategory(app.Of(a).Run(ctx)) }

// Migrate prepares an upgrade or a rollback to this application, while the previous release keeps running. It does what
// the subcommand `migrate` of package cli does: it creates missing topics, compares the stored data with what the
// application computes, and builds the read models whose versions have changed, without switching readers to them. It
// returns when they have caught up with the log, which can take as long as a rebuild. If ctx ends first, the next call
// continues the build. The log says what was compared. The environment variables CQRSFLOW_MIGRATE_COMPARE_TIMEOUT,
// CQRSFLOW_MIGRATE_ACCEPT_PARTIAL and CQRSFLOW_MIGRATE_ACCEPT take the place of the subcommand's flags.
//
// Call Migrate instead of Run, in a separate step before you replace the running processes. It needs an external Kafka
// and PostgreSQL, and ignores Config.Roles. After an error, the previous release keeps working, and this release must
// not be deployed. Errors wrap [event.ErrConfig] if the release cannot read the log, has a wrong definition, needs a
// higher version number, or could not be compared with all data.
func (a *App) Migrate(ctx context.Context) error {
	const skipsTopics = false
	_, err := app.Of(a).Migrate(ctx, skipsTopics)
	return wire.OneCategory(err)
}

// Ready blocks until the App decides commands and its read models are up to date. It does not wait for the backlog of a
// subscriber, or for a projection or reactor that keeps failing; /readyz reports these cases. It returns ctx.Err() if
// ctx ends first, or [event.ErrUnavailable] if Run has returned.
func (a *App) Ready(ctx context.Context) error { return wire.OneCategory(app.Of(a).Ready(ctx)) }

// ServeHTTP implements http.Handler. It responds with 503 until Run has started everything.
//
// A live query is one long request, so the server and the middleware in front of the App must allow for that:
//
//   - A middleware must not set a timeout on the request, because that would end the live query.
//   - A wrapper of the http.ResponseWriter needs an Unwrap method, so that each message can be flushed.
//   - With HTTP/2, set the server's HTTP2.WriteByteTimeout. Otherwise, a client that stops reading is never
//     disconnected.
//   - [Config.Authenticate] must check the session itself. A middleware runs only once for the whole live query, so a
//     value that it has put into the request's context does not show a logout.
func (a *App) ServeHTTP(w http.ResponseWriter, r *http.Request) { app.Of(a).ServeHTTP(w, r) }

// Pool returns a pool of connections to the App's PostgreSQL database, for the application's tables and for the SQL
// views of read models. Policies and tenants do not restrict its statements. The pool has the configuration of
// cqrsflow's pool, but separate connections, up to pool_max_conns (16 by default). Every call returns the same pool,
// which the App closes when it stops.
//
// Pool waits until the App has started. Errors wrap [event.ErrConfig] if the process has no database, and
// [event.ErrUnavailable] if the App has stopped.
func (a *App) Pool(ctx context.Context) (*pgxpool.Pool, error) {
	pool, err := app.Of(a).Pool(ctx)
	return pool, wire.OneCategory(err)
}

// Client returns a client that sends commands to an aggregate type of the App. A command is sent as the principal in
// its context ([principal.NewContext]). If there is none, the error wraps [event.ErrConfig]: see [App.Privileged].
// Calls wait until the App has started. Policies apply as they do over HTTP, so a result contains no state that the
// principal may not read.
func Client[S proto.Message](a *App, aggregate *decider.Aggregate[S]) (*producer.Client[S], error) {
	var publisher producer.Publisher
	hidden.Set[transport.Transport](&publisher, app.Of(a))
	return producer.NewClient(&publisher, aggregate)
}
