package inbound

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound/internal/engine"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound/internal/store"
	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/base/tracing"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/topology"
)

const (
	// role reads the inbound topics. It has all that they need: PostgreSQL, queries, a publisher and the signing keys.
	role = config.RoleAPI
	// developmentPartitions is the size of a topic that is created in the embedded Kafka.
	developmentPartitions = 2
	// beginTimeout is how long a problem with a topic may delay the start of a process.
	beginTimeout = 5 * time.Second
)

// prepare implements program.Feature.Prepare.
func prepare(prog *program.Program, host *process.Host) (program.StartServers, error) {
	for _, spec := range program.Items[Spec](prog) {
		if err := spec.checkForeign(host.Settings.General.Prefix); err != nil {
			return nil, err
		}
	}

	return nil, nil
}

// open implements program.Feature.Open. The role "project" reads no inbound topic, but serves the requests of
// operators, as it does for the other dead letters in PostgreSQL.
func open(_ context.Context, _ *program.Program, env *process.Env) (program.Extension, error) {
	if !env.Has(role, config.RoleProject) {
		return program.Extension{}, nil
	}

	return program.Extension{Serve: serve}, nil
}

// prepareServers creates the tables and, in the embedded Kafka, the topics.
func prepareServers(ctx context.Context, services *program.Services) error {
	names := namesOf(services.Settings)
	migrate := func(ctx context.Context) error {
		return store.Migrate(ctx, services.Settings.Postgres.Database(), names)
	}
	if err := migrate(ctx); err != nil {
		return err
	}

	if services.Local {
		for _, spec := range program.Items[Spec](services.Program) {
			if err := services.CreateForeignTopic(ctx, spec.Topic, developmentPartitions); err != nil {
				return err
			}
		}
	}

	// Erasures and the reports about consumers need the tables even while all inbounds are paused.
	services.Consumers.RecreateWhenLost(store.Table(names), migrate)
	return nil
}

// serve returns a consumer for each inbound topic.
func serve(ctx context.Context, services *program.Services) (program.Served, error) {
	if err := prepareServers(ctx, services); err != nil {
		return program.Served{}, err
	}

	metrics := engine.NewMetrics()
	var added consumerserver.Addition
	var engines []*engine.Engine
	for _, spec := range program.Items[Spec](services.Program) {
		created, err := newEngine(services, spec, metrics)
		if err != nil {
			return program.Served{}, err
		}

		engines = append(engines, created)
		added.Consumers = append(added.Consumers, created)
	}

	added.FindRemoved = engines[0].Removed
	if !services.Has(role) {
		return program.Served{Consumers: added}, nil
	}

	ctx, cancel := context.WithTimeout(ctx, beginTimeout)
	defer cancel()
	for _, e := range engines {
		// With BeginAt: End, no record that is written after the process has become ready may be missed.
		_ = e.Begin(ctx) // Run repeats this, and reports the error.

		run := func(ctx context.Context) error {
			if services.App.AwaitStart(ctx) == nil { // The handler's queries would time out before the start.
				e.Run(ctx)
			}

			return nil
		}
		running := consumerserver.Running{Consumer: e, Stage: lifecycle.Intake, Run: run, Report: e.Report}
		added.Running = append(added.Running, running)
	}

	return program.Served{Consumers: added}, services.Register(metrics.Collectors()...)
}

func newEngine(services *program.Services, spec Spec, metrics *engine.Metrics) (*engine.Engine, error) {
	commands, err := targetsOf(spec, services.Program)
	if err != nil {
		return nil, err
	}

	handle := func(ctx context.Context, record *kgo.Record) (engine.Command, error) {
		command, err := spec.On.handle(services.App.AsApplication(ctx), record)
		if err != nil {
			return engine.Command{}, err
		}

		encoded, err := commands.encode(command)
		encoded.SourceTime = sourceTime(record, services.Now())
		encoded.TraceParent = traceParentOf(record)
		return encoded, err
	}

	settings := services.Settings
	host, _ := os.Hostname() // the name is only for display
	return engine.New(engine.Config{
		Name:          spec.Name,
		Topic:         spec.Topic,
		Declared:      declaredNames(services.Program),
		FromEnd:       spec.BeginAt == consumers.End,
		RetryFor:      cmp.Or(spec.RetryFor, defaultRetryFor),
		RetryOn:       spec.RetryOn,
		Timeout:       cmp.Or(spec.Timeout, defaultTimeout),
		Handle:        handle,
		Commands:      services.Senders.ForService(spec.service()),
		MaxRepeatAge:  maxRepeatAge,
		CheckPause:    services.Consumers.DatabaseAndPauseCheck(spec.Name),
		Store:         store.New(services.Consumers.Store.Pool(), spec.Name),
		Queue:         services.Consumers.Queue,
		IsPaused:      func() bool { return services.Consumers.IsPaused(spec.Name) },
		Client:        services.Client,
		Kafka:         services.Kafka,
		Prefix:        settings.General.Prefix,
		MarkerTopic:   topology.SchemasTopic(settings.General.Prefix),
		Owner:         cmp.Or(settings.Processor.Instance, fmt.Sprintf("%s, process %d", host, os.Getpid())),
		LeaseDuration: settings.Processor.SessionTimeout,
		Now:           services.Now,
		Metrics:       metrics,
		Log:           services.Log,
	}), nil
}

// traceParentOf returns the record's header traceparent (W3C Trace Context), or "" if it has no valid one.
func traceParentOf(record *kgo.Record) string {
	for _, header := range record.Headers {
		if _, isValid := tracing.Parse(string(header.Value)); isValid && header.Key == "traceparent" {
			return string(header.Value)
		}
	}

	return ""
}

// maxTimestampLead is how far the clock of a foreign producer may be ahead. Since Kafka 4, brokers reject more by
// default (message.timestamp.after.max.ms).
const maxTimestampLead = time.Hour

// maxRepeatAge is short, because the rejected commands of the repeated records are decided again.
const maxRepeatAge = time.Hour

// sourceTime returns the wire.Command.SourceTime for a record: the earliest time at which it can have been written. A
// record whose timestamp is missing or evidently wrong counts as old, so that it cannot bring erased data back.
func sourceTime(record *kgo.Record, now time.Time) time.Time {
	const logAppendTime = 1 // the broker has set the timestamp
	earliest := record.Timestamp
	if record.Attrs.TimestampType() != logAppendTime {
		earliest = earliest.Add(-maxTimestampLead)
	}

	switch {
	case earliest.Unix() <= 0, record.Timestamp.After(now.Add(maxTimestampLead)):
		return time.Unix(0, 0)
	case earliest.After(now): // the broker's clock is ahead
		return now
	}

	return earliest
}
