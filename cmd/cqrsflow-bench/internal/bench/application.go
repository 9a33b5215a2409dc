package bench

import (
	"context"
	"errors"
	"net/http"
	"os"
	"time"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/process"
)

// application is an App that runs on topics of its own.
type application struct {
	*cqrsflow.App
	// halt ends the application, but keeps its topics.
	halt func()
}

// tuning returns the settings that the benchmark's flags select.
func (c Shop) tuning() cqrsflow.Config {
	return cqrsflow.Config{
		Partitions:  c.TopicPartitions,
		Replication: int(c.Replication),
		Processor:   cqrsflow.ProcessorConfig{Workers: c.Workers},
	}
}

// applicationConfig sets only what a benchmark needs. All other settings come from the environment variables or from
// the defaults, as in any application.
func (c Shop) applicationConfig(db *Database, env *environment) cqrsflow.Config {
	cfg := c.tuning()
	cfg.Kafka = c.Kafka
	cfg.Postgres = db.Store.Pool().Config()
	cfg.Prefix = env.prefix
	cfg.DataDir = env.dir
	cfg.OpsAddr = "127.0.0.1:0"
	cfg.Logger = c.Logger
	cfg.ProcessRoles = []string{"command", "project", "react", "api"}
	cfg.StartWait = time.Minute
	cfg.PolicyMode = "enforce"
	cfg.PrincipalKeys = principalKeys
	cfg.Authenticate = func(*http.Request) (principal.Principal, error) {
		return principal.Principal{Kind: principal.User, ID: "bench", Roles: []string{"clerk"}}, nil
	}
	return cfg
}

// runApplication creates the topics of the parts, runs the parts, and waits until they are ready.
func runApplication(
	ctx context.Context,
	env *environment,
	cfg cqrsflow.Config,
	parts []cqrsflow.Part,
) (*application, error) {
	created, err := cqrsflow.New(cfg, parts...)
	if err != nil {
		return nil, err
	}

	if err := applyTopology(ctx, env, cfg, parts); err != nil {
		return nil, err
	}

	runCtx, cancel := context.WithCancelCause(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		cancel(created.Run(runCtx))
	}()
	halt := func() {
		cancel(nil)
		<-ended
	}
	if err := created.Ready(runCtx); err != nil {
		halt()
		return nil, errors.Join(err, context.Cause(runCtx))
	}

	return &application{App: created.Privileged(), halt: halt}, nil
}

// applyTopology creates the topics as `cqrsflow topology apply` does, so that they have the product's defaults.
func applyTopology(ctx context.Context, env *environment, cfg cqrsflow.Config, parts []cqrsflow.Part) error {
	prog, err := program.New(parts...)
	if err != nil {
		return err
	}

	settings, err := config.Load(config.Input{Schema: prog.Schema, AppConfig: cfg, Environ: os.Environ()})
	if err != nil {
		return err
	}

	_, err = process.ApplyTopology(ctx, settings, prog.Topology(env.client, settings), prog.Logs)
	return err
}

// principalKeys are shared by all applications of a run, because those with one prefix must be one system.
var principalKeys = secret.GenerateText("bench")
