package app

import (
	"context"

	"github.com/cqrsflow/cqrsflow/internal/app/consumeradmin"
	"github.com/cqrsflow/cqrsflow/internal/app/metrics"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
)

// Running is a consumer of any kind that this process runs. Consumer, Run and Report are required.
type Running struct {
	consumeradmin.Consumer
	// Stage determines when the consumer is stopped with the process.
	Stage lifecycle.Stage
	// Run runs the consumer until ctx ends, and gives up its partitions or leases then. It is called again after a
	// pause, an isolation or a failover of PostgreSQL, so it must read its progress anew each time. An error stops the
	// process.
	Run func(ctx context.Context) error
	// Report returns the consumer's state in this process. It must not do I/O.
	Report func() consumeradmin.Report

	// Role is the prefix of the consumer's name in /readyz. The default is its kind.
	Role string
	// Ready, Waiting and Optional are the arguments of ops.Server.RegisterConsumer. If Ready is nil, /readyz shows the
	// consumer's problem, but the process is ready regardless.
	Ready             func() (bool, string)
	Waiting, Optional func() bool
}

// AddConsumer shows a consumer to operators, whether or not this process runs it. Call it in the Serve phase at the
// latest.
func (p *Process) AddConsumer(consumer consumeradmin.Consumer) {
	p.consumers.Consumers = append(p.consumers.Consumers, consumer)
}

// AddRemovedConsumers shows the consumers that find returns: those that have stored state, but are no longer in the
// program. Call it in the Serve phase at the latest.
func (p *Process) AddRemovedConsumers(find func(context.Context) ([]consumeradmin.Consumer, error)) {
	p.consumers.Finders = append(p.consumers.Finders, find)
}

// RunConsumer runs a consumer, except while it is paused or this process is isolated. It also adds the consumer to the
// metrics and to /readyz.
func (p *Process) RunConsumer(c Running) {
	gate := p.supervisor.Add(c.Consumer, c.Report)
	p.Group.Go(c.Stage, string(c.Kind())+" "+c.Name(), func(ctx context.Context) error {
		return gate.Run(ctx, p.unlessIsolated(c.Run))
	})
	p.metrics.WatchConsumer(metrics.Consumer{
		Name:               c.Name(),
		Kind:               c.Kind(),
		IsPaused:           gate.IsPaused,
		AwaitsConfirmation: gate.awaitsConfirmation.Load,
		Report:             c.Report,
	})

	ready := func() (bool, string) {
		if gate.IsPaused() {
			return false, errPaused.Error()
		}
		if c.Ready != nil {
			return c.Ready()
		}

		problem := c.Report().Problem
		return problem == "", problem
	}
	optional := func() bool { return c.Ready == nil || gate.IsPaused() || c.Optional() }
	if c.Role == "" {
		c.Role = string(c.Kind())
	}

	p.Ops.RegisterConsumer(c.Role+"/"+c.Name(), ready, c.Waiting, optional)
}

// PauseCheck returns the function with which an engine confirms that a consumer is not paused, whenever it takes over
// work. See supervisor.CheckPause.
func (p *Process) PauseCheck(consumer string) func(context.Context) error {
	return func(ctx context.Context) error { return p.supervisor.CheckPause(ctx, consumer) }
}

// IsPaused reports whether a consumer was paused when this process last read the pauses.
func (p *Process) IsPaused(consumer string) bool {
	_, state := p.supervisor.snapshot()
	_, isPaused := state.Pauses[consumer]
	return isPaused
}

// superviseConsumers reads the pauses before any consumer starts, and then keeps watching them.
func (p *Process) superviseConsumers(ctx context.Context) (err error) {
	topics := p.Program.Topology(p.Client, p.Settings)
	if err := topics.CheckConsumersTopic(ctx); err != nil {
		return err
	}

	if err := topics.CheckOperationsTopic(ctx); err != nil {
		return err
	}

	if p.supervisor, err = newSupervisor(ctx, p.consumers.States, p.Log); err != nil {
		return err
	}

	// After an error, the supervisor's next check applies the change.
	p.consumers.Changed = func(ctx context.Context) { _, _ = p.supervisor.Refresh(ctx) }
	p.Group.Go(lifecycle.Last, "pauses of consumers", p.supervisor.Run)
	return nil
}
