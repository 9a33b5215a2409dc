package app

import (
	"context"
	"errors"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"

	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/config/datadir"
	"github.com/cqrsflow/cqrsflow/internal/http/httpserver"
	"github.com/cqrsflow/cqrsflow/internal/http/ops"
	"github.com/cqrsflow/cqrsflow/internal/kafka/deadmembers"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// newHost returns the process before anything has started. If it embeds a server, it has locked the data directory.
func (a *App) newHost(group *lifecycle.Group) (*process.Host, error) {
	embed := a.options.Embedding != nil
	host := &process.Host{
		Settings:   a.settings,
		Log:        a.options.Logger,
		Group:      group,
		Standalone: a.options.Standalone,
		Local:      program.IsLocal(a.settings, embed),
		Embedding:  a.options.Embedding,
	}
	for _, feature := range a.program.Features {
		if feature.Override == nil {
			continue
		}

		if err := feature.Override(host); err != nil {
			return nil, err
		}
	}

	embedsServers := embed && (host.Local || !a.settings.Has("postgres.url"))
	if !embedsServers {
		return host, nil
	}

	lock, err := datadir.LockServers(a.settings)
	if err != nil {
		return nil, err
	}

	group.OnClose("data directory", lock.Release)

	// A killed process may have left its addresses in this file, and the command line would try to use them.
	return host, datadir.RemoveDevFile(a.settings.General.Data)
}

// newEnv creates the components that all roles share, and serves the operations port. The addresses of the servers must
// be in the settings.
func (a *App) newEnv(
	ctx context.Context, host *process.Host, ports *ports, measured *processMetrics,
) (*process.Env, error) {
	settings := host.Settings
	if host.Has(config.RoleCommand, config.RoleReact) { // These roles write transactions under the name of the process.
		lock, err := datadir.LockInstance(settings)
		if err != nil {
			return nil, err
		}

		host.Group.OnClose("name of the process", lock.Release)
	}

	keysErr := host.Secret(&settings.Principals.Keys, program.PrincipalKeysFile, "dev:")
	tokenErr := host.Token(&settings.Client.Token, "token")
	if err := errors.Join(keysErr, tokenErr); err != nil {
		return nil, err
	}

	if watchesServers(host) {
		settings.Postgres.Connections = new(pg.Connections)
	}

	opsAddr := ports.ops.Addr().String()
	self := deadmembers.New(settings.General.System, settings.Processor.Instance, opsAddr)
	members := deadmembers.NewWatcher(self, host.Log)
	kafka, err := kafkaOptions(host, self, members)
	if err != nil {
		return nil, err
	}

	hosts := httpserver.Hosts(settings.Roles.Hosts)
	if err := hosts.Check(); err != nil {
		return nil, settings.InvalidValue("http.hosts", err)
	}

	authorization, err := readPolicies(a.program, host, measured.observePolicyReload)
	if err != nil {
		return nil, err
	}

	authorization.Guard = a.program.NewGuard(authorization.Policies, host.Log)
	client, err := connectKafka(host, kafka, members)
	if err != nil {
		return nil, err
	}

	opsServer := ops.New(ops.Config{Logger: host.Log, Token: settings.Client.Token, Nonce: self.Nonce, Hosts: hosts})
	env := &process.Env{
		Host:             host,
		URL:              ports.publicURL(),
		Ops:              opsServer,
		AppMetrics:       a.options.Metrics,
		TornTransactions: measured.repairs,
		Tracer:           a.startTracer(ctx, host, opsServer.Registry()),
		Kafka:            kafka,
		Client:           client,
		Members:          members,
		Self:             self,
		Isolated:         new(lifecycle.Switch),
		Failover:         new(lifecycle.Switch),
		Authorization:    authorization,
	}
	if err := env.Register(measured.collectors()...); err != nil {
		return nil, err
	}

	host.Group.Go(lifecycle.Last, "operations port", func(ctx context.Context) error {
		return opsServer.Serve(ctx, ports.ops)
	})
	host.Log.Info("starting", "roles", strings.Join(settings.Roles.Roles, ","), "ops", opsAddr)
	return env, nil
}

// startTracer lets the features export telemetry. It returns the application's tracer, that of a feature, or nil.
func (a *App) startTracer(ctx context.Context, host *process.Host, metrics prometheus.Gatherer) trace.Tracer {
	tracer := a.options.Tracer
	for _, feature := range a.program.Features {
		if feature.Tracer == nil {
			continue
		}

		started := feature.Tracer(ctx, host, metrics)
		if tracer == nil {
			tracer = started
		}
	}

	return tracer
}
