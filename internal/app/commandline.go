package app

import (
	"cmp"
	"context"
	"log/slog"
	"sync"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/publish"
	"github.com/cqrsflow/cqrsflow/internal/wire/signature"
	queryserver "github.com/cqrsflow/cqrsflow/query/server"
)

// CommandLineConfig contains the arguments of AsCommandLine.
type CommandLineConfig struct {
	Program  *Program
	Settings *config.Settings
	// Keys sign the commands. If Keys is nil, commands are not signed.
	Keys      *signature.Keyring
	Publisher *publish.Publisher
	// Logger receives the errors of the functions of cqrsflow.Prepare.
	Logger *slog.Logger
}

// AsCommandLine calls use with a sender that prepares commands, and signs them as the service CommandLine.
//
// The functions of cqrsflow.Prepare get an App that runs no roles. It connects to PostgreSQL at its first query. It
// enforces no policies, because the operator has the credentials of the database anyway.
func AsCommandLine(ctx context.Context, cfg CommandLineConfig, use func(Signing) error) error {
	a := newApp(cfg.Program, cfg.Settings, Options{Logger: cfg.Logger})
	p := a.process
	p.Group = lifecycle.New(lifecycle.Config{Logger: slog.New(slog.DiscardHandler)})
	p.publisher = cfg.Publisher
	p.commandKeys = cfg.Keys
	p.reads = sync.OnceValues(func() (*queryserver.Service, error) { return p.connectQueries(ctx) })
	close(a.started)

	useErr := use(p.As(CommandLine))

	// Waiting with a canceled context stops the components that queries have started.
	canceled, cancel := context.WithCancel(ctx)
	cancel()
	stopErr := p.Group.Wait(canceled)
	return cmp.Or(useErr, stopErr)
}

// connectQueries returns a query service for a process without roles. It changes nothing in the database.
func (p *Process) connectQueries(ctx context.Context) (*queryserver.Service, error) {
	if err := p.Settings.RequireKeys("a query in cqrsflow.Prepare", "postgres.url"); err != nil {
		return nil, err
	}

	store, err := consumerserver.OpenStore(ctx, p.Settings, p.Log)
	if err != nil {
		return nil, err
	}

	p.Store = store
	p.Group.Defer("PostgreSQL connections", store.Close)

	cipher, release := p.Program.OpenCipherIfConfigured(p.Settings)
	p.Cipher = cipher
	p.Group.Defer("keys of personal data", release)

	return queryserver.New(p.Group, p.queryConfig())
}
