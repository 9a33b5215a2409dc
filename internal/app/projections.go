package app

import (
	"context"
	"slices"
	"time"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/internal/app/consumeradmin"
	"github.com/cqrsflow/cqrsflow/internal/app/deployment"
	"github.com/cqrsflow/cqrsflow/internal/app/monitor"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/contract"
	"github.com/cqrsflow/cqrsflow/internal/engine/jobqueue"
	"github.com/cqrsflow/cqrsflow/internal/engine/pgstore"
	"github.com/cqrsflow/cqrsflow/internal/engine/reactors"
	"github.com/cqrsflow/cqrsflow/internal/engine/rebuild"
	"github.com/cqrsflow/cqrsflow/internal/engine/runner"
)

// openStore connects to PostgreSQL and migrates the tables, including the tables with the progress of subscribers and
// search indexes. Several processes can do that at the same time.
func (p *Process) openStore(ctx context.Context) error {
	all := p.Program.consumersKeepingErasures(p.Settings, p.personalStores)
	enabled := slices.DeleteFunc(all, func(c Consumer) bool { return c.Off })
	if err := consumerserver.MigrateStore(ctx, p.Settings, p.Log, ModelsOf(enabled)...); err != nil {
		return err
	}

	store, err := consumerserver.OpenStore(ctx, p.Settings, p.Log)
	if err != nil {
		return err
	}

	check := deployment.DatabaseCheck{
		Settings: p.Settings,
		Client:   p.Client,
		TopicIDs: p.topicIDs,
	}
	if err := check.Run(ctx, store); err != nil {
		store.Close()
		return err
	}

	p.Store = store
	p.Group.Defer("PostgreSQL connections", store.Close)
	p.Group.Go(lifecycle.Last, "checkpoint notifications", store.Run)
	p.Group.Go(lifecycle.Last, "clock", p.watchClock)

	timeAt := func(t time.Time) time.Time { return p.Clock.At(t) }
	p.consumers.Queue = jobqueue.New(store.Pool(), p.consumers.Operations, timeAt)
	p.Group.Defer("calls of paused consumers", p.consumers.Queue.Close)

	shared := runner.Config{
		Prefix:         p.Settings.General.Prefix,
		Client:         p.Kafka,
		SharedFeed:     runner.NewFeed(p.Kafka, p.Log),
		Aggregates:     p.Program.ByName(),
		NewLogs:        p.newLogs,
		Cipher:         p.Cipher,
		Logger:         p.Log,
		SessionTimeout: p.Settings.Processor.SessionTimeout,
		// If a slow store does not finish a batch in time, the partition's next owner applies the batch.
		RevokeTimeout: drainTimeout,
		OnBatch:       p.metrics.ObserveBatch,
		Tracer:        p.Tracer,
	}
	var opened []consumeradmin.Consumer
	for _, consumer := range enabled {
		stored, err := consumer.open(p, shared)
		if err != nil {
			return err
		}

		opened = append(opened, stored)
	}

	p.consumers.Store = store
	p.consumers.Consumers = append(p.consumers.Consumers, opened...)
	p.AddRemovedConsumers(p.consumers.RemovedStored)
	return nil
}

// open connects a consumer to the store of a process, and creates its driver if the process has the "project" role. The
// parameter shared contains the configuration that all runners have in common. A runner is the loop that reads the log
// for one version of a consumer.
func (c Consumer) open(process *Process, shared runner.Config) (*consumeradmin.Stored, error) {
	versions, err := process.Store.Versions(c.Model)
	if err != nil {
		return nil, err
	}

	runnerConfig, err := runner.ConfigOf(c.Projection, shared)
	if err != nil {
		return nil, err
	}

	var store rebuild.Store = versions
	if c.Sink != nil {
		store = c.Sink(process, versions, &runnerConfig)
	}

	stored := process.consumers.NewStored(c.Kind, store, runnerConfig)
	stored.SchemaVersion = c.Model.SchemaVersion()
	stored.IsOptional = c.IsOptional
	stored.StoresPersonalData = c.StoresPersonalData
	if process.Has(config.RoleProject) {
		stored.Driver, err = rebuild.New(rebuild.Config{
			Runner:        runnerConfig,
			SchemaVersion: c.Model.SchemaVersion(),
			Store:         store,
			Admin:         process.admin,
		})
	}

	return stored, err
}

// startProjections starts the "project" role, which writes all read models and runs the subscribers.
func (p *Process) startProjections(context.Context) error {
	p.warnIfSubscribersCannotSign()
	for _, stored := range p.consumers.Stored() {
		driver := stored.Driver
		running := Running{
			Consumer: stored,
			Stage:    lifecycle.Checkpoint,
			Run:      driver.Run,
			Report:   stored.Report,
			Role:     config.RoleProject,
			Ready:    driver.Ready,
			Waiting:  driver.Waiting,
			Optional: driver.Degraded,
		}
		switch stored.Kind() {
		case contract.Subscriber:
			// No request reads from a subscriber, so its lag does not affect readiness. But a new subscriber starts at
			// the end of the log. The process is therefore not ready until the subscriber has opened its partitions.
			// Otherwise the subscriber would miss the events of the first commands.
			running.Optional = driver.Opened
		case contract.Index:
			// The application works without an index. But the previous release must keep updating a custom index until
			// this release has built its own version.
			running.Optional = driver.OwnsActiveVersion
		}

		if stored.IsOptional {
			running.Ready = nil
		}

		p.RunConsumer(running)
	}

	// Each driver creates its own tables again. The reports about consumers need the shared tables even while all
	// drivers are paused.
	p.RecreateWhenLost(pgstore.VersionsTable(pgstore.Config{Prefix: p.Settings.General.Prefix}), func(ctx context.Context) error {
		return consumerserver.MigrateStore(ctx, p.Settings, p.Log)
	})

	p.Group.Go(lifecycle.Intake, "expiry of outcomes", p.expireOutcomes)
	p.Group.Task(lifecycle.Intake, "removed read models", p.consumers.WithdrawRemoved)
	p.Group.Go(lifecycle.Intake, "drops of read models", p.consumers.KeepDrops)
	return nil
}

// warnIfSubscribersCannotSign logs a warning if the process lacks the keys for commands. That is not an error, because
// most subscribers send no commands, and a process without the keys cannot forge any.
func (p *Process) warnIfSubscribersCannotSign() {
	needsKeys := p.Policies != nil || len(p.Program.Prepares) > 0
	if len(p.Program.Subscribers) > 0 && p.Keys == nil && needsKeys {
		p.Log.Warn("this process has no keys to sign commands, so every command or erasure of a subscriber will fail",
			"setting", p.Settings.Name("principal.keys"))
	}
}

// openReactors creates the reactors and outbound topics. They run only in the "react" role. The "api" role creates
// them for operators.
func (p *Process) openReactors(context.Context) error {
	shared := reactors.Config{
		Prefix:         p.Settings.General.Prefix,
		Client:         p.Kafka,
		Admin:          p.Client,
		Instance:       p.Settings.Processor.Instance,
		Aggregates:     p.Program.ByName(),
		Cipher:         p.Cipher,
		SchemaRegistry: p.SchemaRegistry,
		NewLogs:        p.newLogs,
		SessionTimeout: p.Settings.Processor.SessionTimeout,
		Sign:           p.signer(reactors.ServiceName).Sign,
		Logger:         p.Log,
	}
	for _, definition := range p.Program.Reactors {
		cfg := definition.Configure(shared)
		cfg.CheckPause = p.PauseCheck(cfg.Name)
		cfg.OnCommit = p.metrics.ReactorHook(cfg.Name, cfg.Topic())
		cfg.OnRepair = p.metrics.RepairHook(cfg.Name)
		created, err := reactors.New(cfg)
		if err != nil {
			return err
		}

		consumer := p.consumers.NewTransactional(created)
		p.AddConsumer(consumer)
		if p.Has(config.RoleReact) {
			p.RunConsumer(Running{
				Consumer: consumer,
				Stage:    lifecycle.Drain,
				Run:      created.Run,
				Report:   consumer.Report,
				Role:     config.RoleReact,
				Ready:    created.Ready,
				Waiting:  created.Waiting,
				Optional: created.Degraded,
			})
		}
	}

	p.AddRemovedConsumers(func(ctx context.Context) (removed []consumeradmin.Consumer, err error) {
		found, err := reactors.Removed(ctx, shared, p.consumers.Names)
		for _, r := range found {
			removed = append(removed, p.consumers.NewTransactional(r))
		}

		return removed, err
	})
	return nil
}

// createMonitor creates the monitor, which measures command rates and consumer lag. The publisher passes outcomes to
// the monitor, and the "api" role serves the measurements.
func (p *Process) createMonitor(context.Context) error {
	p.monitor = monitor.New(p.consumers, p.Program.BuiltIn)
	return nil
}
