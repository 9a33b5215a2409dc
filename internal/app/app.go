package app

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/app/preparer"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/http/httpproblem"
	httptrace "github.com/cqrsflow/cqrsflow/internal/http/trace"
	"github.com/cqrsflow/cqrsflow/internal/schema/serde"
	"github.com/cqrsflow/cqrsflow/internal/wire/codec"
)

// Options are the inputs of a process that do not come from the settings.
type Options struct {
	// Standalone is true if cqrsflow controls the whole process and opens the public port. Otherwise, the application
	// serves the App as an http.Handler.
	Standalone bool
	// Embed lets the "embedded" feature start Kafka and PostgreSQL, unless the settings contain their addresses. Reset
	// deletes the data of these embedded servers first.
	Embed, Reset bool
	// ResetAggregates names the logs whose data the "embedded" feature deletes first.
	ResetAggregates []string
	// Login is the application's custom authentication. It may be nil.
	Login  func(*http.Request) (principal.Principal, error)
	Logger *slog.Logger
	// Tracer and Metrics may be nil.
	Tracer  trace.Tracer
	Metrics prometheus.Registerer
	// Started runs in a separate goroutine after the process has started. It may be nil.
	Started func(context.Context, *Process) error
	// Restore runs after the embedded servers have started and their addresses are in the settings, but before the
	// topics are created. It may be nil.
	Restore func(context.Context) error
}

// local reports whether Kafka is embedded. The process is then the whole system, and creates its own topics and
// secrets.
func (o Options) local(s *config.Settings) bool { return o.Embed && !s.Has("kafka.brokers") }

// App runs the roles of a program. It is the http.Handler of the public port, and safe for concurrent use.
type App struct {
	process *Process
	// hasRun is set by the first call of Run.
	hasRun *atomic.Bool
	// started is closed when the roles have started. ended is closed when Run returns.
	started, ended chan struct{}
	// isPrivileged is true only in the result of Privileged.
	isPrivileged bool
}

// New returns an App without starting it. The App takes ownership of the settings and may change them. New returns the
// errors of Program.Check.
func New(program *Program, settings *config.Settings, options Options) (*App, error) {
	if err := program.Check(settings, options); err != nil {
		return nil, err
	}

	if err := IgnoreFields(settings); err != nil {
		return nil, err
	}

	return newApp(program, settings, options), nil
}

// IgnoreFields applies the setting ignore_fields to the whole process.
func IgnoreFields(settings *config.Settings) error {
	if err := codec.IgnoreFields(settings.General.IgnoreFields); err != nil {
		return settings.InvalidValue("ignore_fields", err)
	}

	return nil
}

// newApp is like New, but does not check the settings.
func newApp(program *Program, settings *config.Settings, options Options) *App {
	created := &App{hasRun: new(atomic.Bool), started: make(chan struct{}), ended: make(chan struct{})}
	created.process = &Process{
		Program:  program,
		Settings: settings,
		Options:  options,
		Local:    options.local(settings),
		Log:      options.Logger,
		app:      created,
		Group:    lifecycle.New(lifecycle.Config{Logger: options.Logger}),
		Backends: map[string]http.Handler{},
		mounted:  map[string]http.Handler{},
	}
	created.process.preparer = preparer.New(program.Prepares, created.newContext, options.Logger)
	created.process.customPool = sync.OnceValues(created.process.openCustomPool)
	return created
}

// Run runs the roles until ctx ends. It must be called only once.
func (a *App) Run(ctx context.Context) error {
	if a.hasRun.Swap(true) {
		return errors.New("cqrsflow: Run was called twice")
	}
	defer close(a.ended)

	process := a.process
	err := process.start(ctx)
	if err == nil {
		close(a.started)
		return process.Group.Wait(ctx)
	}

	// Waiting with a canceled context stops the components that have already started.
	canceled, cancel := context.WithCancel(context.Background())
	cancel()
	if stopErr := process.Group.Wait(canceled); stopErr != nil {
		process.Log.Error("while stopping", "error", stopErr)
	}

	stoppedDuringStart := ctx.Err() != nil && errors.Is(err, context.Canceled)
	if stoppedDuringStart && !process.Standalone {
		return nil
	}

	return err
}

// ServeHTTP serves requests to the public port. It responds with 503 until the App has started.
func (a *App) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	select {
	case <-a.started:
		a.process.Handler.ServeHTTP(w, r)
	default:
		httpproblem.Unavailable("The service has not started yet.").Write(w, r, httptrace.Of(r.Header).TraceID)
	}
}

// AwaitStart waits until the App accepts commands and queries. A component that calls the application's code can
// otherwise run while later steps of the start sequence still wait for a server.
func (p *Process) AwaitStart(ctx context.Context) error { return p.app.awaitStart(ctx) }

// awaitStart waits until the roles have started. It returns ctx.Err(), or an error that wraps event.ErrUnavailable if
// Run has returned.
func (a *App) awaitStart(ctx context.Context) error {
	// Both channels may be closed, and select then picks either one. So the second select checks ended again.
	select {
	case <-a.started:
	case <-a.ended:
	case <-ctx.Done():
		return ctx.Err()
	}

	select {
	case <-a.ended:
		return fmt.Errorf("%w: cqrsflow has stopped", event.ErrUnavailable)
	default:
		return nil
	}
}

// Ready waits until the process is ready. It returns ctx.Err(), or an error that wraps event.ErrUnavailable if Run has
// returned.
func (a *App) Ready(ctx context.Context) error {
	for {
		if err := a.awaitStart(ctx); err != nil {
			return err
		}

		if a.process.Ops.Readiness().Ready {
			return nil
		}

		if err := backoff.Sleep(ctx, readinessInterval); err != nil {
			return err
		}
	}
}

// appKey is the key under which a context contains the App.
type appKey struct{}

// newContext returns a context that contains the App.
func (a *App) newContext(ctx context.Context) context.Context {
	return context.WithValue(ctx, appKey{}, a)
}

// WithApp returns a context for code that works for the application itself, such as a subscriber. The context contains
// the process's App, and acts as "service:app".
func (p *Process) WithApp(ctx context.Context) context.Context {
	return asApplication(p.app.newContext(ctx))
}

// FromContext returns the App that ctx contains, or nil.
func FromContext(ctx context.Context) *App {
	a, _ := ctx.Value(appKey{}).(*App)
	return a
}

// SchemaRegistryOf returns Process.SchemaRegistry of the App in ctx, or nil.
func SchemaRegistryOf(ctx context.Context) *serde.Client {
	a := FromContext(ctx)
	if a == nil {
		return nil
	}

	return a.process.SchemaRegistry
}
