// Package server is the constructor of the consumers. [Open] connects them to their stores, and [Groups.Start] starts
// the roles "project" and "react". The functions that begin with Resolve check what an application has declared, and
// [HTTPRoutes] serves the API for operators.
//
// It is only for cqrsflow's own assembly, features and command line, which cannot import the internal packages of the
// folder consumers. Applications must not use it: it can change in any release.
package server

import (
	"context"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/consumers/internal/admin"
	"github.com/cqrsflow/cqrsflow/consumers/internal/monitor"
	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
	"github.com/cqrsflow/cqrsflow/internal/kafka/operations"
	"github.com/cqrsflow/cqrsflow/internal/kafka/serde"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Config describes the consumers of a program.
type Config struct {
	// Logs are the aggregate types and boundaries that have topics. BuiltInLogs names those of features.
	Logs        []*aggregates.Type
	BuiltInLogs []string
	// NewLogs names the logs that this release adds to the system.
	NewLogs []string
	// Topics are the topics of the logs, and TopicIDs the recorded IDs of these topics, by name.
	Topics   *topology.Topology
	TopicIDs map[string][16]byte

	// Definitions are the consumers of the role "project".
	Definitions []Definition
	// Sinks contains the Sink of each definition that has one, by name.
	Sinks map[string]Sink
	// Reactors are the consumers of the role "react".
	Reactors []Reactor
	// Names are the names of the consumers of all kinds that the program can have. NamesWithEffects are those that a
	// loss of data pauses.
	Names, NamesWithEffects []string
	// OnDatabaseLoss are called after a loss or a restore of PostgreSQL, until all of them have succeeded.
	OnDatabaseLoss []func(context.Context, pg.DB) error

	// Cipher decrypts personal fields. It is nil in a program without personal data.
	Cipher personal.Cipher
	// SchemaRegistry has the schemas of outbound topics. It may be nil.
	SchemaRegistry *serde.Client
	// HandlerContext returns the context in which the function of a subscriber runs.
	HandlerContext func(context.Context) context.Context
}

type (
	// Admin shows consumers to operators, and carries out their requests.
	Admin = admin.Admin
	// Versioned is a projection, a search index or a subscriber, as an Admin has it.
	Versioned = admin.Versioned
	// Checkpoint is the position of a version in a partition.
	Checkpoint = rebuild.Checkpoint
)

// Groups contains the consumer groups of a process. A process also has the consumers that it does not run, because it
// serves operators and waits for read models.
type Groups struct {
	*Admin
	// Monitor measures command rates and consumer lag. The publisher passes outcomes to it.
	Monitor *monitor.Monitor

	env     *process.Env
	cfg     Config
	metrics *consumerMetrics
	// supervisor pauses the consumers that this process runs. It is nil if no role has consumers.
	supervisor *supervisor
	// toStart are the consumers of the roles "project" and "react" that this process runs.
	toStart []Running
	// recordingDatabase keeps the consumers that notice a loss of PostgreSQL from each recording it.
	recordingDatabase sync.Mutex
}

// Open reads the pauses, migrates the tables, and checks whether Kafka or PostgreSQL has lost data. It starts no
// consumer. If a server is unavailable, nothing has been started, and Open can be called again.
func Open(ctx context.Context, env *process.Env, cfg Config) (*Groups, error) {
	g := &Groups{Admin: newAdmin(env, cfg), env: env, cfg: cfg, metrics: newConsumerMetrics()}
	g.Monitor = monitor.New(g.Admin, cfg.BuiltInLogs)
	if !env.Has(config.RoleProject, config.RoleReact, config.RoleAPI) {
		return g, nil
	}

	if err := g.readPauses(ctx); err != nil {
		return nil, err
	}

	if env.Has(config.RoleProject, config.RoleAPI) {
		if err := g.openStore(ctx); err != nil {
			return nil, err
		}

		// No later step needs a server, so Open is not called again with an open store.
		if err := g.openDefinitions(); err != nil {
			return nil, err
		}
	}

	if env.Has(config.RoleReact, config.RoleAPI) {
		if err := g.openReactors(); err != nil {
			return nil, err
		}
	}

	if err := env.Register(append(g.metrics.collectors(), consumerCollector{g.supervisor})...); err != nil {
		return nil, err
	}

	env.Group.Go(lifecycle.Last, "pauses of consumers", g.supervisor.Run)
	if g.Store != nil {
		env.Group.Go(lifecycle.Last, "checkpoint notifications", g.Store.Run)
		env.Group.Go(lifecycle.Last, "clock", g.watchClock)
		g.watchDatabase(ctx)
	}

	if env.Has(config.RoleProject) {
		g.watchCheckpoints(ctx)
	}

	return g, nil
}

// newAdmin returns an Admin without consumers and without a database.
func newAdmin(env *process.Env, cfg Config) *Admin {
	prefix := env.Settings.General.Prefix
	created := &Admin{
		Prefix:  prefix,
		Logs:    aggregates.Names(cfg.Logs),
		Types:   aggregates.ByName(cfg.Logs),
		Names:   cfg.Names,
		Changed: func(context.Context) {},
		Now:     env.Now,
		Log:     env.Log,
	}
	if env.Client != nil {
		created.Client = env.Client
		created.Kafka = kadm.NewClient(env.Client)
		created.States = consumerstate.New(env.Client, env.Kafka, prefix)
		created.Operations = operations.New(env.Client, env.Kafka, prefix)
	}

	return created
}

// Start starts the roles "project" and "react", if the process has them.
func (g *Groups) Start() {
	if g.Queue != nil {
		g.env.Group.Defer("calls of paused consumers", g.Queue.Close)
	}

	for _, consumer := range g.toStart {
		g.run(consumer)
	}

	if g.env.Has(config.RoleProject) {
		g.maintainReadModels()
	}
}
