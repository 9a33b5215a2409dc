package app

import (
	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/internal/app/isolation"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/process"
)

// watchesServers reports whether the process needs both servers, and neither is embedded.
func watchesServers(host *process.Host) bool {
	return !host.Local && process.NeedsSetting(host.Settings, "kafka.brokers") &&
		process.NeedsSetting(host.Settings, "postgres.url")
}

// watchServers starts the probes that detect a failover of PostgreSQL, and an isolation of this process.
// store may be nil.
func watchServers(env *process.Env, store *consumerserver.Store) error {
	if !watchesServers(env.Host) {
		return nil
	}

	database := env.Settings.Postgres.Database()
	postgres := isolation.Postgres{Connections: database.Connections, Clock: env.Clock}
	database.Connections = nil

	var err error
	if postgres.Config, err = database.Config(); err != nil {
		return err
	}

	if store != nil {
		postgres.Store = new(store.Pool())
	}

	monitor := &isolation.Monitor{
		Kafka:    isolation.Kafka{Client: env.Client, Prefix: env.Settings.General.Prefix},
		Postgres: postgres,
		Work:     env.Isolated,
		Readers:  env.Failover,
		Log:      env.Log,
	}
	env.Group.Go(lifecycle.Last, "probes of the servers", monitor.Run)
	env.Ops.Register("servers", monitor.Ready)
	return nil
}
