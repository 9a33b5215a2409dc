package app

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/http/httpproblem"
	httptrace "github.com/cqrsflow/cqrsflow/internal/http/trace"
)

// Options are what a process gets from its program, besides the settings.
type Options struct {
	// Standalone means that cqrsflow has the process to itself, and opens the public port. Otherwise, the program
	// serves the App.
	Standalone bool
	// Embed lets the part embedded run the servers that the settings do not name. Reset deletes their data first.
	Embed, Reset bool
	// Login is the program's own authentication, or nil.
	Login  func(*http.Request) (principal.Principal, error)
	Logger *slog.Logger
	// Tracer and Metrics may be nil.
	Tracer  trace.Tracer
	Metrics prometheus.Registerer
	// Started runs beside the process once that has started. It may be nil.
	Started func(context.Context, *Process) error
	// Restore runs once the embedded servers have started, and the settings have their addresses, before there are
	// topics. It may be nil.
	Restore func(context.Context) error
}

// local reports whether Kafka is embedded. Then the process is the whole system: it creates its topics and its secrets.
func (o Options) local(s *config.Settings) bool { return o.Embed && !s.Has("kafka.brokers") }

// App runs the roles of a program. It is the http.Handler of the public port, and safe for concurrent use.
type App struct {
	process *Process
	ran     atomic.Bool
	// started is closed when the roles have started, ended when Run returns.
	started, ended chan struct{}
}

// New returns an App, which starts nothing yet. It owns the settings. Errors are those of Program.Check.
func New(program *Program, s *config.Settings, o Options) (*App, error) {
	if err := program.Check(s, o); err != nil {
		return nil, err
	}

	a := &App{started: make(chan struct{}), ended: make(chan struct{})}
	a.process = &Process{
		Program:  program,
		Settings: s,
		Options:  o,
		Local:    o.local(s),
		Log:      o.Logger,
		app:      a,
		Group:    lifecycle.New(lifecycle.Config{Logger: o.Logger}),
		Backends: map[string]http.Handler{},
		mounted:  map[string]http.Handler{},
	}
	return a, nil
}

// Run runs the roles until ctx ends. It can be called once.
func (a *App) Run(ctx context.Context) error {
	if a.ran.Swap(true) {
		return errors.New("cqrsflow: Run was called twice")
	}
	defer close(a.ended)
	p := a.process
	err := p.start(ctx)
	if err == nil {
		close(a.started)
		return p.Group.Wait(ctx)
	}

	ended, cancel := context.WithCancel(context.Background())
	cancel()
	if stopped := p.Group.Wait(ended); stopped != nil {
		p.Log.Error("while stopping", "error", stopped)
	}
	if !p.Standalone && ctx.Err() != nil && errors.Is(err, context.Canceled) { // it was stopped while it started
		return nil
	}

	return err
}

// ServeHTTP answers requests to the public port; with 503 before it has started.
func (a *App) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	select {
	case <-a.started:
		a.process.Handler.ServeHTTP(w, r)
	default:
		httpproblem.Unavailable("This has not started yet.").Write(w, r, httptrace.Of(r.Header).TraceID)
	}
}

// begun waits until the roles have started. Its errors are that of ctx, or event.ErrUnavailable if Run has returned.
func (a *App) begun(ctx context.Context) error {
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

// Ready returns when the process is ready. Its errors are that of ctx, or event.ErrUnavailable if Run has returned.
func (a *App) Ready(ctx context.Context) error {
	for {
		if err := a.begun(ctx); err != nil || a.process.Ops.Readiness().Ready {
			return err
		}

		if err := backoff.Sleep(ctx, readinessInterval); err != nil {
			return err
		}
	}
}

type appKey struct{}

// FromContext returns the App that has called a subscriber with ctx, or nil.
func FromContext(ctx context.Context) *App {
	a, _ := ctx.Value(appKey{}).(*App)
	return a
}
