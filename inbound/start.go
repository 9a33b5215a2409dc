package inbound

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/inbound/internal/engine"
	"github.com/cqrsflow/cqrsflow/inbound/internal/store"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/kafka/foreigntopic"
)

const (
	// role reads the inbound topics. It has all that they need: PostgreSQL, queries, a publisher and the signing keys.
	role = config.RoleAPI
	// developmentPartitions is the size of a topic that is created in the embedded Kafka.
	developmentPartitions = 2
	// beginTimeout is how long a problem with a topic may delay the start of a process.
	beginTimeout = 5 * time.Second
)

// start implements app.Feature.Start. The role "project" reads no inbound topic, but serves the requests of operators,
// as it does for the other dead letters in PostgreSQL.
func start(process *app.Process) error {
	for _, spec := range app.Items[Spec](process.Program) {
		if err := spec.checkForeign(process.Settings.General.Prefix); err != nil {
			return err
		}
	}

	if !process.Has(role, config.RoleProject) {
		return nil
	}

	process.At(app.Serve, func(ctx context.Context) error { return prepareServers(ctx, process) })
	process.At(app.Serve, func(ctx context.Context) error { return serve(ctx, process) })
	return nil
}

// prepareServers creates the tables and, in the embedded Kafka, the topics.
func prepareServers(ctx context.Context, process *app.Process) error {
	if err := store.Migrate(ctx, process.Settings.Postgres.Database(), namesOf(process.Settings)); err != nil {
		return err
	}
	if !process.Local {
		return nil
	}

	for _, spec := range app.Items[Spec](process.Program) {
		err := foreigntopic.CreateForDevelopment(ctx, process.Client, spec.Topic, developmentPartitions)
		if err != nil {
			return err
		}
	}

	return nil
}

func serve(ctx context.Context, process *app.Process) error {
	metrics := engine.NewMetrics()
	var engines []*engine.Engine
	for _, spec := range app.Items[Spec](process.Program) {
		created, err := newEngine(process, spec, metrics)
		if err != nil {
			return err
		}

		engines = append(engines, created)
	}

	removed, err := engines[0].Removed(ctx)
	if err != nil {
		return err
	}

	for _, e := range engines {
		process.AddInbound(e)
	}

	for _, e := range removed {
		process.AddRemovedInbound(e)
	}

	addRoutes(process.Ops, engines)
	if !process.Has(role) {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, beginTimeout)
	defer cancel()
	for _, e := range engines {
		// With First: End, no record that is written after the process has become ready may be missed.
		_, _ = e.Begin(ctx) // Run repeats this, and reports the error.
		process.Group.Go(lifecycle.Intake, "inbound "+e.Name(), func(ctx context.Context) error {
			if process.AwaitStart(ctx) == nil { // The handler's queries would time out before.
				e.Run(ctx)
			}

			return nil
		})

		check := func() (bool, string) {
			problem := e.Problem()
			return problem == "", problem
		}
		isOptional := func() bool { return true } // A foreign topic must not take the API down.
		process.Ops.RegisterConsumer("inbound/"+e.Name(), check, nil, isOptional)
	}

	return process.Register(metrics.Collectors()...)
}

func newEngine(process *app.Process, spec Spec, metrics *engine.Metrics) (*engine.Engine, error) {
	commands, err := targetsOf(spec, process.Program)
	if err != nil {
		return nil, err
	}

	handle := func(ctx context.Context, record *kgo.Record) (engine.Command, error) {
		command, err := spec.On.handle(process.WithApp(ctx), record)
		if err != nil {
			return engine.Command{}, err
		}

		return commands.encode(command)
	}

	settings := process.Settings
	host, _ := os.Hostname() // the name is only for display
	return engine.New(engine.Config{
		Name:          spec.Name,
		Topic:         spec.Topic,
		Declared:      declaredNames(process.Program),
		FromEnd:       spec.First == End,
		RetryFor:      cmp.Or(spec.RetryFor, defaultRetryFor),
		RetryOn:       spec.RetryOn,
		Timeout:       cmp.Or(spec.Timeout, defaultTimeout),
		Handle:        handle,
		Commands:      process.As(spec.declaration().Service()),
		Store:         store.New(process.Store.Pool(), spec.Name),
		Client:        process.Client,
		Kafka:         process.Kafka,
		Group:         settings.General.Prefix + ".inbound." + spec.Name + ".offsets",
		Owner:         cmp.Or(settings.Processor.Instance, fmt.Sprintf("%s, process %d", host, os.Getpid())),
		LeaseDuration: settings.Processor.SessionTimeout,
		Now:           process.Now,
		Metrics:       metrics,
		Log:           process.Log,
	}), nil
}
