package app

import (
	"cmp"
	"context"
	"log/slog"
	"sync"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	producerserver "github.com/cqrsflow/cqrsflow/producer/server"
	queryserver "github.com/cqrsflow/cqrsflow/query/server"
)

// CommandLineConfig contains the arguments of AsCommandLine.
type CommandLineConfig struct {
	Program  *program.Program
	Settings *config.Settings
	// Keys sign the commands. If Keys is nil, commands are not signed.
	Keys      *signature.Keyring
	Publisher *producerserver.Publisher
	// Logger receives the errors of the functions of cqrsflow.Prepare.
	Logger *slog.Logger
}

// AsCommandLine calls use with the senders of a process without roles, which prepare and sign commands.
//
// The functions of cqrsflow.Prepare get an App that runs no roles. It connects to PostgreSQL at its first query. It
// enforces no policies, because the operator has the credentials of the database anyway.
func AsCommandLine(ctx context.Context, cfg CommandLineConfig, use func(producerserver.Senders) error) error {
	a := newApp(cfg.Program, cfg.Settings, Options{Logger: cfg.Logger})
	group := lifecycle.New(lifecycle.Config{Logger: slog.New(slog.DiscardHandler)})
	host := &process.Host{Settings: cfg.Settings, Log: cfg.Logger, Group: group}
	guard := cfg.Program.NewGuard(nil, cfg.Logger)

	publisher := func(context.Context) (*producerserver.Publisher, error) { return cfg.Publisher, nil }
	senders := a.newSenders(host, cfg.Keys, publisher)
	database := sync.OnceValues(func() (pg.DB, error) { return connectDatabase(ctx, host) })
	queries := sync.OnceValues(func() (*queryserver.Service, error) {
		pool, err := database()
		if err != nil {
			return nil, err
		}

		cipher, release := cfg.Program.OpenCipherIfConfigured(cfg.Settings)
		group.Defer("keys of personal data", release)
		return queryserver.New(group, a.queryConfig(guard, pool, cipher))
	})
	a.run.setStarted(&stages{
		program:    cfg.Program,
		senders:    senders,
		queries:    queries,
		guard:      guard,
		database:   database,
		customPool: lazyCustomPool(host),
	})

	useErr := use(senders)
	return cmp.Or(useErr, stopNow(group))
}

// connectDatabase returns the database of the read models for a process without roles. It changes nothing in it.
func connectDatabase(ctx context.Context, host *process.Host) (pg.DB, error) {
	if err := host.Settings.RequireKeys("a query in cqrsflow.Prepare", "postgres.url"); err != nil {
		return pg.DB{}, err
	}

	store, err := consumerserver.OpenStore(ctx, host.Settings, host.Log)
	if err != nil {
		return pg.DB{}, err
	}

	host.Group.Defer("PostgreSQL connections", store.Close)
	return store.Pool(), nil
}
