// Package lifecycle starts and stops the components of a process, in an order that loses no work, and handles signals.
// A [Switch] suspends work in between.
//
// Each component blocks in a function like Run(ctx) error. A Switch ends the context of its work while the process is
// isolated or its disk is full, while a consumer is paused, and at a failover of PostgreSQL, and calls the work again
// afterwards. So drivers, reactors and inbound topics must be able to run more than once.
package lifecycle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"
)

// Stage determines when a component is stopped. Components start in any order. They stop stage by stage: a stage begins
// to stop when all components of the previous stage have ended.
type Stage int

// The stages, in the order in which they stop.
const (
	// Intake accepts work: HTTP servers, imports.
	Intake Stage = iota
	// Drain finishes the accepted work: command processors, reactors.
	Drain
	// Checkpoint records progress: projections.
	Checkpoint
	// Last contains the components that the other stages need until they have ended: the operations port, embedded
	// servers.
	Last
	stageCount
)

var stageNames = [stageCount]string{"intake", "drain", "checkpoint", "last"}

// String returns the stage's name for logs.
func (s Stage) String() string { return stageNames[s] }

// DefaultStopTimeout is the default of Config.StopTimeout. Even if two stages time out, the process ends within the 30
// s that Kubernetes gives a pod to stop.
const DefaultStopTimeout = 10 * time.Second

// Config configures a Group. The zero value is valid.
type Config struct {
	// Logger defaults to slog.Default.
	Logger *slog.Logger
	// StopTimeout limits how long each stage, and each function registered with OnClose, may take. The default is
	// DefaultStopTimeout. After the timeout, the next stage is stopped anyway, and Wait's error names the components
	// that have not ended.
	StopTimeout time.Duration
}

// ErrEnded is the error of a component that returned nil before it was stopped.
var ErrEnded = errors.New("ended unexpectedly")

// Group runs components and stops all of them, in order, when one fails or when the context of Wait ends. Its methods
// are safe for concurrent use.
type Group struct {
	cfg Config
	// ctx contains the context of each stage's components, and cancel the functions that end these contexts.
	ctx    [stageCount]context.Context
	cancel [stageCount]context.CancelFunc
	// failed receives the first failure.
	failed chan error

	// mu guards the fields inside it.
	mu struct {
		sync.Mutex
		stopping bool
		closed   bool // all closers have been called
		running  [stageCount][]*component
		closers  []closer
		errs     []error
	}
}

// component is a goroutine that Go or Task has started. Its done channel is closed when it has ended.
type component struct {
	name string
	done chan struct{}
}

// closer is a function that was registered with OnClose.
type closer struct {
	name string
	fn   func() error
}

// New returns an empty group.
func New(cfg Config) *Group {
	cfg.Logger = cmp.Or(cfg.Logger, slog.Default())
	if cfg.StopTimeout <= 0 {
		cfg.StopTimeout = DefaultStopTimeout
	}

	g := &Group{cfg: cfg, failed: make(chan error, 1)}
	for i := range g.ctx {
		g.ctx[i], g.cancel[i] = context.WithCancel(context.Background())
	}

	return g
}

// Go runs a component until its context ends. If the run function returns earlier, the group fails, even if the
// function returns nil. Once the group is stopping, Go does nothing.
func (g *Group) Go(stage Stage, name string, run func(ctx context.Context) error) {
	g.Task(stage, name, func(ctx context.Context) error {
		err := run(ctx)
		if err == nil && ctx.Err() == nil {
			err = ErrEnded
		}

		return err
	})
}

// Task is like Go for work that may finish before the group stops. Only an error is a failure.
func (g *Group) Task(stage Stage, name string, run func(ctx context.Context) error) {
	started := &component{name: name, done: make(chan struct{})}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.mu.stopping {
		return
	}

	g.mu.running[stage] = append(g.mu.running[stage], started)
	go func() {
		defer close(started.done)
		ctx := g.ctx[stage]
		err := run(ctx)
		stopped := ctx.Err() != nil && errors.Is(err, context.Canceled)
		if err == nil || stopped {
			return
		}

		g.Fail(fmt.Errorf("%s: %w", name, err))
	}()
}

// OnClose registers fn to be called after all components have ended. Functions are called in reverse order, so a client
// closes after its users and before its server. If the group has already called all functions, OnClose calls fn itself.
func (g *Group) OnClose(name string, fn func() error) {
	g.mu.Lock()
	closed := g.mu.closed
	if !closed {
		g.mu.closers = append(g.mu.closers, closer{name, fn})
	}
	g.mu.Unlock()

	if closed {
		g.close(closer{name, fn})
	}
}

// Defer is like OnClose, for a function that cannot fail.
func (g *Group) Defer(name string, fn func()) {
	g.OnClose(name, func() error {
		fn()
		return nil
	})
}

// nextCloser removes and returns the function that was registered last. A component can register a function while the
// group stops.
func (g *Group) nextCloser() (next closer, ok bool) {
	g.mu.Lock()
	defer g.mu.Unlock()

	last := len(g.mu.closers) - 1
	if last < 0 {
		g.mu.closed = true
		return closer{}, false
	}

	next = g.mu.closers[last]
	g.mu.closers = g.mu.closers[:last]
	return next, true
}

// Fail records a failure and makes Wait stop the group.
func (g *Group) Fail(err error) {
	g.mu.Lock()
	g.mu.errs = append(g.mu.errs, err)
	g.mu.Unlock()
	select {
	case g.failed <- err:
	default:
	}
}

// Wait blocks until ctx ends or a component fails. Then it stops everything in order and returns all failures. It
// returns nil if ctx ended and everything stopped in time.
//
// Call Wait exactly once. Call it even if setting up failed half-way, with a context that has ended, because only Wait
// calls the functions registered with OnClose.
func (g *Group) Wait(ctx context.Context) error {
	select {
	case <-ctx.Done():
		if cause := context.Cause(ctx); cause != nil && !errors.Is(cause, context.Canceled) {
			g.cfg.Logger.Info("stopping", "why", cause)
		}
	case err := <-g.failed:
		g.cfg.Logger.Error("stopping", "why", err)
	}

	g.mu.Lock()
	g.mu.stopping = true
	g.mu.Unlock()
	for stage := range stageCount {
		g.stop(stage)
	}

	for c, ok := g.nextCloser(); ok; c, ok = g.nextCloser() {
		g.close(c)
	}

	g.mu.Lock()
	defer g.mu.Unlock()
	return errors.Join(g.mu.errs...)
}

// stop cancels the components of a stage, and waits until they have ended or StopTimeout has passed.
func (g *Group) stop(stage Stage) {
	g.mu.Lock()
	running := g.mu.running[stage]
	g.mu.Unlock()
	g.cancel[stage]()
	timeout := time.NewTimer(g.cfg.StopTimeout)
	defer timeout.Stop()
	for i, c := range running {
		select {
		case <-c.done:
			g.cfg.Logger.Debug("stopped", "component", c.name, "stage", stage.String())
		case <-timeout.C:
			names := strings.Join(unfinished(running[i:]), ", ")
			g.Fail(fmt.Errorf("not stopped within %v: %s", g.cfg.StopTimeout, names))
			return
		}
	}
}

// unfinished returns the names of the components that are still running.
func unfinished(components []*component) []string {
	var names []string
	for _, c := range components {
		select {
		case <-c.done:
		default:
			names = append(names, c.name)
		}
	}

	return names
}

// close calls a closer, and waits until it has returned or StopTimeout has passed.
func (g *Group) close(c closer) {
	done := make(chan error, 1)
	go func() { done <- c.fn() }()
	timeout := time.NewTimer(g.cfg.StopTimeout)
	defer timeout.Stop()
	select {
	case err := <-done:
		if err != nil {
			g.Fail(fmt.Errorf("close %s: %w", c.name, err))
		}
	case <-timeout.C:
		g.Fail(fmt.Errorf("%s not closed within %v", c.name, g.cfg.StopTimeout))
	}
}
