package app

import (
	"context"
	"slices"

	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/consumers/runner/pgstore"
	"github.com/cqrsflow/cqrsflow/consumers/runner/reactors"
	"github.com/cqrsflow/cqrsflow/consumers/runner/rebuild"
	"github.com/cqrsflow/cqrsflow/internal/app/consumeradmin"
	"github.com/cqrsflow/cqrsflow/internal/app/deployment"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/telemetry/monitor"
)

// openStore connects to PostgreSQL and migrates the tables, including the tables with the progress of subscribers and
// search indexes. Several processes can do that at the same time.
func (p *Process) openStore(ctx context.Context) error {
	database := deployment.StoreConfig(p.Settings, p.Log)
	enabled := slices.DeleteFunc(p.Program.Consumers(p.Settings), func(c Consumer) bool { return c.Off })
	if err := pgstore.Migrate(ctx, database, ModelsOf(enabled)...); err != nil {
		return err
	}

	store, err := pgstore.Open(ctx, database)
	if err != nil {
		return err
	}

	check := deployment.DatabaseCheck{
		Settings:     p.Settings,
		Client:       p.Client,
		KafkaOptions: p.Kafka,
		TopicIDs:     p.topicIDs,
	}
	if err := check.Run(ctx, store); err != nil {
		store.Close()
		return err
	}

	p.Store = store
	p.Group.OnClose("PostgreSQL connections", func() error {
		store.Close()
		return nil
	})
	p.Group.Go(lifecycle.Last, "checkpoint notifications", store.Run)

	shared := runner.Config{
		Prefix:         p.Settings.General.Prefix,
		Client:         p.Kafka,
		SharedFeed:     runner.NewFeed(p.Kafka, p.Log),
		Aggregates:     p.Program.ByName(),
		Cipher:         p.Cipher,
		Logger:         p.Log,
		SessionTimeout: p.Settings.Processor.SessionTimeout,
		// If a slow store does not finish a batch in time, the partition's next owner applies the batch.
		RevokeTimeout: drainTimeout,
		OnBatch:       p.metrics.ObserveBatch,
		Tracer:        p.Tracer,
	}
	var projections []consumeradmin.Projection
	for _, consumer := range enabled {
		projection, err := consumer.open(p, shared)
		if err != nil {
			return err
		}

		projections = append(projections, projection)
	}

	p.consumers.Store = store
	p.consumers.Names = p.Program.ConsumerNames(p.Settings)
	p.consumers.Projections = projections
	return nil
}

// open connects a consumer to the store of a process. The parameter shared contains the configuration that all runners
// have in common. A runner is the loop that reads the log for one version of a projection.
func (c Consumer) open(process *Process, shared runner.Config) (consumeradmin.Projection, error) {
	versions, err := process.Store.Versions(c.Model)
	if err != nil {
		return consumeradmin.Projection{}, err
	}

	runnerConfig, err := c.Config(shared)
	if err != nil {
		return consumeradmin.Projection{}, err
	}

	var store rebuild.Store = versions
	if c.Sink != nil {
		store = c.Sink(process, versions, &runnerConfig)
	}

	return consumeradmin.Projection{
		Kind:          c.Kind,
		SchemaVersion: c.Model.SchemaVersion(),
		Store:         store,
		Runner:        runnerConfig,
	}, nil
}

// startProjections starts the "project" role, which writes all read models.
func (p *Process) startProjections(context.Context) error {
	for _, projection := range p.consumers.Projections {
		driver, err := rebuild.New(rebuild.Config{
			Runner:        projection.Runner,
			SchemaVersion: projection.SchemaVersion,
			Store:         projection.Store,
			Admin:         p.admin,
		})
		if err != nil {
			return err
		}

		p.consumers.Drivers = append(p.consumers.Drivers, driver)
		p.metrics.WatchProjection(driver)
		p.Group.Go(lifecycle.Checkpoint, "projection "+driver.Name(), driver.Run)

		checkName := config.RoleProject + "/" + driver.Name()
		switch projection.Kind {
		case Rows:
			p.Ops.RegisterConsumer(checkName, driver.Ready, driver.Waiting, driver.Degraded)
		case Subscriber:
			// No request reads from a subscriber, so its lag does not affect readiness. But a new subscriber starts at
			// the end of the log. The process is therefore not ready until the subscriber has opened its partitions.
			// Otherwise the subscriber would miss the events of the first commands.
			p.Ops.RegisterConsumer(checkName, driver.Ready, driver.Waiting, driver.Opened)
		case Index: // Readiness does not depend on an index, because PostgreSQL can search in the meantime.
		}
	}

	p.Group.Task(lifecycle.Intake, "removed read models", p.consumers.WithdrawRemoved)
	return nil
}

// openReactors creates the reactors and outbound topics. They run only in the "react" role. The "api" role creates
// them to manage their dead letters, which are in Kafka.
func (p *Process) openReactors(context.Context) error {
	shared := reactors.Config{
		Prefix:         p.Settings.General.Prefix,
		Client:         p.Kafka,
		Instance:       p.Settings.Processor.Instance,
		Aggregates:     p.Program.ByName(),
		Cipher:         p.Cipher,
		From:           reactor.From(p.Settings.Roles.From),
		SessionTimeout: p.Settings.Processor.SessionTimeout,
		Sign:           p.signer(reactors.ServiceName).Sign,
		Logger:         p.Log,
	}
	for _, definition := range p.Program.Reactors {
		cfg := definition.Configure(shared)
		// With an embedded Kafka, a new reactor begins at the start of the log by default.
		if p.Local && cfg.First == reactor.Unspecified {
			cfg.First = reactor.Start
		}

		// Reading the log again is harmless for commands, but repeats public records. So it is a separate decision.
		if cfg.Outbound != nil {
			cfg.From = reactor.From(p.Settings.Roles.OutboundFrom)
		}

		cfg.OnDeadLetters = func(events int) { p.metrics.ObserveDeadLetters(cfg.Name, events) }
		created, err := reactors.New(cfg)
		if err != nil {
			return err
		}

		p.consumers.Reactors = append(p.consumers.Reactors, created)
	}

	return nil
}

// startReactors starts the "react" role.
func (p *Process) startReactors(context.Context) error {
	for _, r := range p.consumers.Reactors {
		p.Group.Go(lifecycle.Drain, r.String(), r.Run)
		p.metrics.WatchReactor(r)
		p.Ops.RegisterConsumer(config.RoleReact+"/"+r.Name(), r.Ready, r.Waiting, r.Degraded)
	}

	return nil
}

// createMonitor creates the monitor, which measures command rates and consumer lag. The publisher passes outcomes to
// the monitor, and the "api" role serves the measurements.
func (p *Process) createMonitor(context.Context) error {
	p.monitor = monitor.New(monitor.Config{
		Consumers:    p.consumers,
		Logs:         p.Program.Logs,
		CommandGroup: deployment.CommandGroup(p.Settings),
		Client:       p.Client,
	})
	return nil
}
