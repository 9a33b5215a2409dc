package server

import (
	"context"
	"slices"

	"github.com/cqrsflow/cqrsflow/consumers/internal/jobqueue"
	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// enabled returns the definitions that the settings have not turned off.
func (g *Groups) enabled() []Definition {
	return slices.DeleteFunc(slices.Clone(g.cfg.Definitions), func(d Definition) bool { return d.Off })
}

// openStore connects to PostgreSQL and migrates the tables, including the tables with the progress of subscribers and
// search indexes. Several processes can do that at the same time.
func (g *Groups) openStore(ctx context.Context) error {
	store, err := OpenMigratedStore(ctx, g.env.Settings, g.Log, ModelsOf(g.enabled())...)
	if err != nil {
		return err
	}

	check := process.DatabaseCheck{Settings: g.env.Settings, Client: g.Client, TopicIDs: g.cfg.TopicIDs}
	if err := check.Run(ctx, store); err != nil {
		store.Close()
		return err
	}

	g.Store = store
	g.env.Group.Defer("PostgreSQL connections", store.Close)
	g.Queue = jobqueue.New(store.Pool(), g.Operations, g.env.Clock.At)
	return nil
}

// openDefinitions creates the projections, search indexes and subscribers. They run only in the "project" role. The
// "api" role creates them for operators.
func (g *Groups) openDefinitions() error {
	shared := runner.Config{
		Prefix:         g.Prefix,
		Client:         g.env.Kafka,
		SharedFeed:     runner.NewFeed(g.env.Kafka, g.Log),
		Aggregates:     g.Types,
		NewLogs:        g.cfg.NewLogs,
		Cipher:         g.cfg.Cipher,
		Logger:         g.Log,
		SessionTimeout: g.env.Settings.Processor.SessionTimeout,
		// If a slow store does not finish a batch in time, the partition's next owner applies the batch.
		RevokeTimeout: process.DrainTimeout,
		OnBatch:       g.metrics.observeBatch,
		Tracer:        g.env.Tracer,
	}
	for _, definition := range g.enabled() {
		consumer, err := g.openDefinition(definition, shared)
		if err != nil {
			return err
		}

		g.Consumers = append(g.Consumers, consumer)
		if consumer.Driver != nil {
			g.toStart = append(g.toStart, runningOf(consumer))
		}
	}

	g.Finders = append(g.Finders, g.RemovedVersioned)
	return nil
}

// openDefinition connects a consumer to the store, and creates its driver if the process has the "project" role. The
// parameter shared contains the configuration that all runners have in common. A runner is the loop that reads the log
// for one version of a consumer.
func (g *Groups) openDefinition(definition Definition, shared runner.Config) (*Versioned, error) {
	model := definition.Model
	versions, err := g.Store.Versions(model)
	if err != nil {
		return nil, err
	}

	runnerConfig, err := runner.ConfigOf(definition.Projection, shared)
	if err != nil {
		return nil, err
	}

	var store rebuild.Store = versions
	if definition.Subscriber != nil {
		store = g.subscriberStore(*definition.Subscriber, versions, &runnerConfig)
	} else if sink := g.cfg.Sinks[model.Name()]; sink != nil {
		store = sink(g.Store, versions)
	}

	consumer := g.NewVersioned(definition.Kind, store, runnerConfig)
	consumer.SchemaVersion = model.SchemaVersion()
	consumer.IsOptional = definition.IsOptional
	consumer.StoresPersonalData = definition.Subscriber != nil && definition.Subscriber.StoresPersonalData
	if g.env.Has(config.RoleProject) {
		consumer.Driver, err = rebuild.New(rebuild.Config{
			Runner:        runnerConfig,
			SchemaVersion: model.SchemaVersion(),
			Store:         store,
			Admin:         g.Kafka,
		})
	}

	return consumer, err
}

// runningOf describes how a consumer of the role "project" runs, and when the process is ready without it.
func runningOf(consumer *Versioned) Running {
	driver := consumer.Driver
	running := Running{
		Consumer: consumer,
		Stage:    lifecycle.Checkpoint,
		Run:      driver.Run,
		Report:   consumer.Report,
		Role:     config.RoleProject,
		Ready:    driver.Ready,
		Waiting:  driver.Waiting,
		Optional: driver.Degraded,
	}
	switch consumer.Kind() {
	case consumerinfo.Subscriber:
		// No request reads from a subscriber, so its lag does not affect readiness. But a new subscriber starts at
		// the end of the log. The process is therefore not ready until the subscriber has opened its partitions.
		// Otherwise the subscriber would miss the events of the first commands.
		running.Optional = driver.Opened
	case consumerinfo.Index:
		// The application works without an index. But the previous release must keep updating a custom index until
		// this release has built its own version.
		running.Optional = driver.OwnsActiveVersion
	}

	if consumer.IsOptional {
		running.Ready = nil
	}

	return running
}

// maintainReadModels starts the background work of the role "project".
func (g *Groups) maintainReadModels() {
	// Each driver creates its own tables again. The reports about consumers need the shared tables even while all
	// drivers are paused.
	g.RecreateWhenLost(postgres.VersionsTable(storeConfig(g.env.Settings, g.Log)), func(ctx context.Context) error {
		return MigrateStore(ctx, g.env.Settings, g.Log)
	})
	g.env.Group.Go(lifecycle.Intake, "expiry of outcomes", g.expireOutcomes)
	g.env.Group.Go(lifecycle.Intake, "expiry of finished jobs", g.expireFinishedJobs)
	g.env.Group.Task(lifecycle.Intake, "removed read models", g.WithdrawRemoved)
	g.env.Group.Go(lifecycle.Intake, "drops of read models", g.KeepDrops)
}

// expireFinishedJobs applies jobs.FinishedRetention until ctx ends.
func (g *Groups) expireFinishedJobs(ctx context.Context) error {
	for {
		if err := g.Queue.ExpireFinished(ctx); err != nil && ctx.Err() == nil {
			g.Log.Warn("expired finished jobs cannot be deleted now", "error", err, "retry_in", expiryInterval)
		}

		if backoff.Sleep(ctx, expiryInterval) != nil {
			return nil
		}
	}
}
