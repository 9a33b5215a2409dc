package app

import (
	"context"
	"log/slog"
	"slices"

	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/consumers/runner/pgstore"
	"github.com/cqrsflow/cqrsflow/consumers/runner/reactors"
	"github.com/cqrsflow/cqrsflow/consumers/runner/rebuild"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/config"
)

// projection is a consumer whose store this process has, to feed or only to read it.
type projection struct {
	kind          Kind
	schemaVersion int
	store         rebuild.Store
	// runner is the configuration of its runners, without version and sink.
	runner runner.Config
}

// StoreConfig returns the settings of the database with the read models.
func StoreConfig(c *config.Settings, log *slog.Logger) pgstore.Config {
	return pgstore.Config{URL: c.Postgres.URL, Own: c.Postgres.Own, Prefix: c.General.Prefix, Logger: log}
}

// openStore connects to PostgreSQL and migrates its tables, also those with the progress of subscribers and search
// indexes. Several processes can do that at the same time.
func (p *Process) openStore(ctx context.Context) error {
	db := StoreConfig(p.Settings, p.Log)
	consumers := slices.DeleteFunc(p.Program.Consumers(p.Settings), func(c Consumer) bool { return c.Off })
	if err := pgstore.Migrate(ctx, db, models(consumers)...); err != nil {
		return err
	}

	store, err := pgstore.Open(ctx, db)
	if err != nil {
		return err
	}

	if err := p.ownDatabase(ctx, store); err != nil {
		store.Close()
		return err
	}

	p.Store, p.projections = store, nil // an attempt may have failed half-way
	p.Group.OnClose("PostgreSQL connections", func() error { store.Close(); return nil })
	p.Group.Go(lifecycle.Last, "checkpoint notifications", store.Run)
	base := p.runnerConfig()
	for _, c := range consumers {
		x := projection{kind: c.Kind, schemaVersion: c.Model.SchemaVersion()}
		versions, err := store.Versions(c.Model)
		if err != nil {
			return err
		}

		if x.runner, err = c.Config(base); err != nil {
			return err
		}

		x.store = versions
		if c.Sink != nil {
			x.store = c.Sink(p, versions, &x.runner)
		}

		p.projections = append(p.projections, x)
	}

	return nil
}

// startProjections starts the role project, which feeds all read models.
func (p *Process) startProjections(context.Context) error {
	for i := range p.projections {
		x := &p.projections[i]
		d, err := rebuild.New(rebuild.Config{
			Runner:        x.runner,
			SchemaVersion: x.schemaVersion,
			Store:         x.store,
			Admin:         p.admin,
		})
		if err != nil {
			return err
		}

		p.drivers = append(p.drivers, d)
		p.metrics.watch(d)
		p.Group.Go(lifecycle.Checkpoint, "projection "+d.Name(), d.Run)
		part := config.RoleProject + "/" + d.Name()
		switch x.kind {
		case Rows:
			p.Ops.RegisterConsumer(part, d.Ready, d.Waiting, d.Degraded)
		case Subscriber:
			// No request reads from a subscriber, so its backlog does not matter. But a new one starts at the log's
			// end, and would miss the events of commands that were accepted before its partitions were open.
			p.Ops.RegisterConsumer(part, d.Ready, d.Waiting, d.Opened)
		case Index: // PostgreSQL searches meanwhile
		}
	}

	p.Group.Task(lifecycle.Intake, "removed read models", p.withdrawRemoved)
	return nil
}

// runnerConfig returns the configuration that all projections share. If a slow store does not finish a batch before a
// process must stop, the batch is abandoned, and applied by the partition's next owner.
func (p *Process) runnerConfig() runner.Config {
	return runner.Config{
		Prefix:         p.Settings.General.Prefix,
		Client:         p.Kafka,
		SharedFeed:     runner.NewFeed(p.Kafka, p.Log),
		Aggregates:     p.Program.ByName(),
		Logger:         p.Log,
		SessionTimeout: p.Settings.Processor.SessionTimeout,
		RevokeTimeout:  lifecycle.DefaultStopTimeout * 4 / 5,
		OnBatch:        p.metrics.onBatch,
		Tracer:         p.Tracer,
	}
}

// openReactors creates the reactors. They run only in the role react, but their parked events are in Kafka, where the
// role api can access them, too.
func (p *Process) openReactors(context.Context) error {
	base := reactors.Config{
		Prefix:         p.Settings.General.Prefix,
		Client:         p.Kafka,
		Instance:       p.Settings.Processor.Instance,
		Aggregates:     p.Program.ByName(),
		From:           reactor.From(p.Settings.Roles.From),
		SessionTimeout: p.Settings.Processor.SessionTimeout,
		Sign:           p.signer(reactors.ServiceName).Sign,
		Logger:         p.Log,
	}
	for _, x := range p.Program.Reactors {
		c := x.Configure(base)
		if p.Local && c.First == reactor.Unspecified {
			c.First = reactor.Start
		}

		c.OnDeadLetters = func(n int) { p.metrics.onParked(c.Name, n) }
		r, err := reactors.New(c)
		if err != nil {
			return err
		}

		p.reactors = append(p.reactors, r)
	}

	return nil
}

// startReactors starts the role react.
func (p *Process) startReactors(context.Context) error {
	for _, r := range p.reactors {
		p.Group.Go(lifecycle.Drain, "reactor "+r.Name(), r.Run)
		p.metrics.watchReactor(r)
		p.Ops.RegisterConsumer(config.RoleReact+"/"+r.Name(), r.Ready, r.Waiting, r.Degraded)
	}

	return nil
}
