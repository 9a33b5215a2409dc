package bench

import (
	"context"
	"fmt"
	"strings"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/config"
)

// servers runs measurements with child processes on the configured servers.
type servers struct {
	Run
	parent   *cmdline.Env
	settings *config.Settings
	// parts are the application that the children run.
	parts []cqrsflow.Part
}

// sandbox has the topics and the database of one such measurement.
type sandbox struct {
	servers
	env *environment
	db  *Database
	// topology contains the settings with which topics are created.
	topology cqrsflow.Config
	// fail ends the measurement.
	fail context.CancelCauseFunc
}

// inSandbox calls measure with new topics and a new database, and removes them afterwards.
func (s servers) inSandbox(ctx context.Context, measure func(context.Context, *sandbox) error) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)

	kafka, err := s.settings.Kafka.Options()
	if err != nil {
		return err
	}

	brokers, err := countBrokers(ctx, kafka)
	if err != nil {
		return fmt.Errorf("%w: Kafka: %w", event.ErrUnavailable, err)
	}

	db, err := SQL{Run: Run{Logger: s.Logger}, URL: s.settings.Postgres.URL}.Open(ctx)
	if err != nil {
		return err
	}
	defer db.Close()

	env, err := s.newEmptyEnvironment(kafka, strings.ReplaceAll(db.name, "_", "-"))
	if err != nil {
		return err
	}
	defer env.close()

	cfg := cqrsflow.Config{Kafka: kafka, Prefix: env.prefix, Replication: min(brokers, 3)}
	if err := applyTopology(ctx, env, cfg, s.parts); err != nil {
		return err
	}

	err = measure(ctx, &sandbox{servers: s, env: env, db: db, topology: cfg, fail: fail})
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}

	return err
}
