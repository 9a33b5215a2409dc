package app

import (
	"context"

	"github.com/cqrsflow/cqrsflow/internal/app/deployment"
	"github.com/cqrsflow/cqrsflow/internal/app/isolation"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
)

// unlessIsolated returns a function that runs work, but not while this process is cut off from a server that other
// processes reach. work must give up its partitions or leases when its context ends, and can be called again. It
// is also called again after a failover of PostgreSQL, so it must read its progress anew each time.
func (p *Process) unlessIsolated(work func(context.Context) error) func(context.Context) error {
	restartable := func(ctx context.Context) error { return p.readers.Run(ctx, work) }
	return func(ctx context.Context) error { return p.isolated.Run(ctx, restartable) }
}

// watchesServers reports whether the process needs both servers, and neither is embedded.
func (p *Process) watchesServers() bool {
	return !p.Local && deployment.NeedsSetting(p.Settings, "kafka.brokers") &&
		deployment.NeedsSetting(p.Settings, "postgres.url")
}

// watchServers starts the probes that detect a failover of PostgreSQL, and an isolation of this process.
func (p *Process) watchServers(context.Context) error {
	database := p.Settings.Postgres.Database()
	postgres := isolation.Postgres{Connections: database.Connections, Clock: p.Clock}
	database.Connections = nil

	var err error
	if postgres.Config, err = database.Config(); err != nil {
		return err
	}

	if p.Store != nil {
		postgres.Store = new(p.Store.Pool())
	}

	monitor := &isolation.Monitor{
		Kafka:    isolation.Kafka{Client: p.Client, Prefix: p.Settings.General.Prefix},
		Postgres: postgres,
		Work:     &p.isolated,
		Readers:  &p.readers,
		Log:      p.Log,
	}
	p.Group.Go(lifecycle.Last, "probes of the servers", monitor.Run)
	p.Ops.Register("servers", monitor.Ready)
	return nil
}
