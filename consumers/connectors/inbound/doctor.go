package inbound

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound/internal/engine"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound/internal/store"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/kafka/foreigntopic"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/topology"
)

// doctor implements program.CommandLineHooks.Doctor. It checks that each topic exists and may be read, and that no
// inbound waits for an operator.
func doctor(ctx context.Context, prog *program.Program, settings *config.Settings) (program.Diagnosis, error) {
	diagnosis := program.Diagnosis{Subject: "inbound topics"}
	if !process.HasRole(settings, role) || !settings.Has("kafka.brokers") {
		return program.Diagnosis{}, nil
	}

	client, err := settings.Kafka.NewClient()
	if err != nil {
		return diagnosis, err
	}
	defer client.Close()

	var pool *pgxpool.Pool
	if settings.Has("postgres.url") {
		if pool, err = newPool(ctx, settings); err != nil {
			return diagnosis, err
		}
		defer pool.Close()
	}

	var problems []error
	for _, spec := range program.Items[Spec](prog) {
		if err := spec.checkForeign(settings.General.Prefix); err != nil {
			problems = append(problems, err)
			continue
		}

		_, err := foreigntopic.Describe(ctx, client, spec.Topic, foreigntopic.Read)
		if err == nil && pool != nil {
			system := program.BackupSystem{Program: prog, Settings: settings, Client: client}
			err = kafkaclient.AwaitCoordinator(ctx, newInspector(system, pool, spec).Check)
		}
		if err != nil {
			problems = append(problems, fmt.Errorf("%s: %w", spec.Name, err))
		}
	}

	return diagnosis, errors.Join(problems...)
}

func newPool(ctx context.Context, settings *config.Settings) (*pgxpool.Pool, error) {
	cfg, err := settings.Postgres.Database().Config()
	if err != nil {
		return nil, err
	}

	return pgxpool.NewWithConfig(ctx, cfg)
}

// newInspector returns an Engine for subcommands. It can inspect the state of an inbound, but cannot run.
func newInspector(system program.BackupSystem, pool *pgxpool.Pool, spec Spec) *engine.Engine {
	prefix := system.Settings.General.Prefix
	return engine.New(engine.Config{
		Name:         spec.Name,
		Topic:        spec.Topic,
		Declared:     declaredNames(system.Program),
		Store:        storeIn(pool, system.Settings, spec),
		Client:       system.Client,
		Prefix:       prefix,
		MarkerTopic:  topology.SchemasTopic(prefix),
		Metrics:      engine.NewMetrics(),
		Log:          slog.New(slog.DiscardHandler),
		MaxRepeatAge: maxRepeatAge,
	})
}

func storeIn(pool *pgxpool.Pool, settings *config.Settings, spec Spec) *store.Store {
	return store.New(pg.DB{Pool: pool, Names: namesOf(settings)}, spec.Name)
}
