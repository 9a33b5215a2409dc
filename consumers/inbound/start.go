package inbound

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/inbound/internal/engine"
	"github.com/cqrsflow/cqrsflow/consumers/inbound/internal/store"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/telemetry/tracing"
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
	names := namesOf(process.Settings)
	migrate := func(ctx context.Context) error {
		return store.Migrate(ctx, process.Settings.Postgres.Database(), names)
	}
	if err := migrate(ctx); err != nil {
		return err
	}

	// Erasures and the reports about consumers need the tables even while all inbounds are paused.
	process.RecreateWhenLost(store.Table(names), migrate)
	if !process.Local {
		return nil
	}

	for _, spec := range app.Items[Spec](process.Program) {
		err := process.CreateForeignTopic(ctx, spec.Topic, developmentPartitions)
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

	for _, e := range engines {
		process.AddConsumer(e)
	}

	process.AddRemovedConsumers(engines[0].Removed)
	if !process.Has(role) {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, beginTimeout)
	defer cancel()
	for _, e := range engines {
		// With BeginAt: End, no record that is written after the process has become ready may be missed.
		_ = e.Begin(ctx) // Run repeats this, and reports the error.
		run := func(ctx context.Context) error {
			if process.AwaitStart(ctx) == nil { // The handler's queries would time out before the start.
				e.Run(ctx)
			}

			return nil
		}
		process.RunConsumer(app.Running{Consumer: e, Stage: lifecycle.Intake, Run: run, Report: e.Report})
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

		encoded, err := commands.encode(command)
		encoded.SourceTime = sourceTime(record, process.Now())
		encoded.TraceParent = traceParentOf(record)
		return encoded, err
	}

	settings := process.Settings
	host, _ := os.Hostname() // the name is only for display
	return engine.New(engine.Config{
		Name:          spec.Name,
		Topic:         spec.Topic,
		Declared:      declaredNames(process.Program),
		FromEnd:       spec.BeginAt == consumers.End,
		RetryFor:      cmp.Or(spec.RetryFor, defaultRetryFor),
		RetryOn:       spec.RetryOn,
		Timeout:       cmp.Or(spec.Timeout, defaultTimeout),
		Handle:        handle,
		Commands:      process.As(spec.service()),
		MaxRepeatAge:  maxRepeatAge,
		CheckPause:    process.DatabaseAndPauseCheck(spec.Name),
		Store:         store.New(process.Store.Pool(), spec.Name),
		Queue:         process.Consumers().Queue,
		IsPaused:      func() bool { return process.IsPaused(spec.Name) },
		Client:        process.Client,
		Kafka:         process.Kafka,
		Prefix:        settings.General.Prefix,
		MarkerTopic:   topology.SchemasTopic(settings.General.Prefix),
		Owner:         cmp.Or(settings.Processor.Instance, fmt.Sprintf("%s, process %d", host, os.Getpid())),
		LeaseDuration: settings.Processor.SessionTimeout,
		Now:           process.Now,
		Metrics:       metrics,
		Log:           process.Log,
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
