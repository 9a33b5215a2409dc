package server

import (
	"cmp"
	"context"

	"github.com/cqrsflow/cqrsflow/consumers/internal/admin"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
)

// Running is a consumer of any kind that this process runs. Consumer, Run and Report are required.
type Running struct {
	admin.Consumer
	// Stage determines when the consumer is stopped with the process.
	Stage lifecycle.Stage
	// Run runs the consumer until ctx ends, and gives up its partitions or leases then. It is called again after a
	// pause, an isolation or a failover of PostgreSQL, so it must read its progress anew each time. An error stops the
	// process.
	Run func(ctx context.Context) error
	// Report returns the consumer's state in this process. It must not do I/O.
	Report func() admin.Report

	// Role is the prefix of the consumer's name in /readyz. The default is its kind.
	Role string
	// Ready, Waiting and Optional are the arguments of ops.Server.RegisterConsumer. If Ready is nil, /readyz shows the
	// consumer's problem, but the process is ready regardless.
	Ready             func() (bool, string)
	Waiting, Optional func() bool
}

// Addition contains the consumers that a feature adds. The zero value adds nothing.
type Addition struct {
	// Consumers are shown to operators, whether or not this process runs them.
	Consumers []admin.Consumer
	// Running are those of them that this process runs.
	Running []Running
	// FindRemoved returns the feature's consumers that have stored state, but are no longer in the program.
	FindRemoved func(context.Context) ([]admin.Consumer, error)
}

// Add shows the consumers of a feature to operators, and runs them. Call it before the process serves requests.
func (g *Groups) Add(addition Addition) {
	g.Consumers = append(g.Consumers, addition.Consumers...)
	if addition.FindRemoved != nil {
		g.Finders = append(g.Finders, addition.FindRemoved)
	}

	for _, consumer := range addition.Running {
		g.run(consumer)
	}
}

// run runs a consumer, except while it is paused or this process is isolated. It also adds the consumer to the
// metrics and to /readyz.
func (g *Groups) run(c Running) {
	gate := g.supervisor.Add(c.Consumer, c.Report)
	g.env.Group.Go(c.Stage, string(c.Kind())+" "+c.Name(), func(ctx context.Context) error {
		return gate.Run(ctx, g.env.UnlessIsolated(c.Run))
	})

	ready := func() (bool, string) {
		if gate.IsPaused() {
			return false, errPaused.Error()
		}
		if c.Ready != nil {
			return c.Ready()
		}

		problem := c.Report().AnyProblem()
		return problem == "", problem
	}
	optional := func() bool { return c.Ready == nil || gate.IsPaused() || c.Optional() }
	c.Role = cmp.Or(c.Role, string(c.Kind()))
	g.env.Ops.RegisterConsumer(c.Role+"/"+c.Name(), ready, c.Waiting, optional)
}

// pauseCheck returns the function with which an engine confirms that a consumer is not paused, whenever it takes over
// work. See supervisor.CheckPause.
func (g *Groups) pauseCheck(consumer string) func(context.Context) error {
	return func(ctx context.Context) error { return g.supervisor.CheckPause(ctx, consumer) }
}

// IsPaused reports whether a consumer was paused when this process last read the pauses.
func (g *Groups) IsPaused(consumer string) bool {
	_, state := g.supervisor.snapshot()
	_, isPaused := state.Pauses[consumer]
	return isPaused
}

// readPauses creates the supervisor, which must know the pauses before any consumer starts.
func (g *Groups) readPauses(ctx context.Context) (err error) {
	topics := g.cfg.Topics
	if err := topics.CheckConsumersTopic(ctx); err != nil {
		return err
	}

	if err := topics.CheckOperationsTopic(ctx); err != nil {
		return err
	}

	if g.supervisor, err = newSupervisor(ctx, g.States, g.env.Log); err != nil {
		return err
	}

	// After an error, the supervisor's next check applies the change.
	g.Changed = func(ctx context.Context) { _, _ = g.supervisor.Refresh(ctx) }
	return nil
}
