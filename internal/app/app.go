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
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/process"
)

// Options are the inputs of a process that do not come from the settings.
type Options struct {
	// Standalone is true if cqrsflow controls the whole process and opens the public port. Otherwise, the application
	// serves the App as an http.Handler.
	Standalone bool
	// Embedding is nil if the process must not start servers.
	Embedding *process.Embedding
	// Login is the application's custom authentication. It may be nil.
	Login  func(*http.Request) (principal.Principal, error)
	Logger *slog.Logger
	// Tracer and Metrics may be nil.
	Tracer  trace.Tracer
	Metrics prometheus.Registerer
	// Started runs in a separate goroutine after the process has started. It must call Started.Finish. It may be nil.
	Started func(context.Context, Started) error
	// Restore runs after the embedded servers have started and their addresses are in the settings, but before the
	// topics are created. It may be nil.
	Restore func(context.Context) error
}

// App runs the roles of a program. It is the http.Handler of the public port, and safe for concurrent use.
type App struct {
	program  *program.Program
	settings *config.Settings
	options  Options
	// run is shared with the copies that Privileged returns.
	run *run
	// isPrivileged is true only in the result of Privileged.
	isPrivileged bool
}

// run is the progress of App.Run.
type run struct {
	hasBegun atomic.Bool
	// system is the result of the start. It stays nil on the command line, where no process runs.
	system atomic.Pointer[system]
	// stages must be read through App.await.
	stages *stages
	// started is closed when the stages are set. ended is closed when Run returns.
	started, ended chan struct{}
}

func (r *run) setStarted(stages *stages) {
	r.stages = stages
	close(r.started)
}

// New returns an App without starting it. The App takes ownership of the settings and may change them. New returns the
// errors of Program.Check.
func New(prog *program.Program, settings *config.Settings, options Options) (*App, error) {
	if err := prog.Check(settings, options.Embedding != nil); err != nil {
		return nil, err
	}

	if err := IgnoreFields(settings); err != nil {
		return nil, err
	}

	return newApp(prog, settings, options), nil
}

// IgnoreFields applies the setting ignore_fields to the whole process.
func IgnoreFields(settings *config.Settings) error {
	if err := codec.IgnoreFields(settings.General.IgnoreFields); err != nil {
		return settings.InvalidValue("ignore_fields", err)
	}

	return nil
}

// newApp is like New, but does not check the settings.
func newApp(prog *program.Program, settings *config.Settings, options Options) *App {
	progress := &run{started: make(chan struct{}), ended: make(chan struct{})}
	return &App{program: prog, settings: settings, options: options, run: progress}
}

// Run runs the roles until ctx ends. It must be called only once.
func (a *App) Run(ctx context.Context) error {
	if a.run.hasBegun.Swap(true) {
		return errors.New("cqrsflow: Run was called twice")
	}
	defer close(a.run.ended)

	group := lifecycle.New(lifecycle.Config{Logger: a.options.Logger})
	system, err := a.start(ctx, group)
	if err == nil {
		a.run.system.Store(system)
		a.run.setStarted(system.stages)
		group.Task(lifecycle.Intake, "after the start", func(ctx context.Context) error {
			return a.afterStart(ctx, system)
		})
		return group.Wait(ctx)
	}

	if stopErr := stopNow(group); stopErr != nil {
		a.options.Logger.Error("while stopping", "error", stopErr)
	}

	stoppedDuringStart := ctx.Err() != nil && errors.Is(err, context.Canceled)
	if stoppedDuringStart && !a.options.Standalone {
		return nil
	}

	return err
}

// stopNow stops the components that a group has started so far.
func stopNow(group *lifecycle.Group) error {
	canceled, cancel := context.WithCancel(context.Background())
	cancel()
	return group.Wait(canceled)
}

// afterStart runs Options.Started or, if that is nil, the last steps of the features.
func (a *App) afterStart(ctx context.Context, system *system) error {
	if a.options.Started != nil {
		return a.options.Started(ctx, Started{
			Services: system.Services, DevFile: system.devFile(), Backends: system.backends, Finish: system.finish,
		})
	}

	if len(system.finishers) == 0 {
		return nil
	}

	_, err := system.finish(ctx, func(int64, int64) {})
	return err
}

// ServeHTTP serves requests to the public port. It responds with 503 until the App has started.
func (a *App) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	system := a.run.system.Load()
	if system == nil {
		api.Unavailable("The service has not started yet.").Write(w, r, api.TraceOf(r.Header).TraceID)
		return
	}

	system.handler.ServeHTTP(w, r)
}

// AwaitStart waits until the roles have started. It returns ctx.Err(), or an error that wraps event.ErrUnavailable if
// Run has returned.
func (a *App) AwaitStart(ctx context.Context) error {
	_, err := a.await(ctx)
	return err
}

// await is like AwaitStart, and returns the stages.
func (a *App) await(ctx context.Context) (*stages, error) {
	// Both channels may be closed, and select then picks either one. So the second select checks ended again.
	select {
	case <-a.run.started:
	case <-a.run.ended:
	case <-ctx.Done():
		return nil, ctx.Err()
	}

	select {
	case <-a.run.ended:
		return nil, fmt.Errorf("%w: cqrsflow has stopped", event.ErrUnavailable)
	default:
		return a.run.stages, nil
	}
}

// awaitSystem is like await, for calls that the command line cannot serve.
func (a *App) awaitSystem(ctx context.Context) (*system, error) {
	if err := a.AwaitStart(ctx); err != nil {
		return nil, err
	}

	system := a.run.system.Load()
	if system == nil {
		return nil, fmt.Errorf("%w: this call needs a running process, not the command line", event.ErrConfig)
	}

	return system, nil
}

// Ready waits until the process is ready. Its errors are those of AwaitStart, and event.ErrConfig on
// the command line.
func (a *App) Ready(ctx context.Context) error {
	return backoff.Poll(ctx, readinessInterval, func() (bool, error) {
		system, err := a.awaitSystem(ctx)
		return err == nil && system.Ops.Readiness().Ready, err
	})
}
