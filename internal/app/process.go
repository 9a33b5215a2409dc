package app

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/consumeradmin"
	"github.com/cqrsflow/cqrsflow/internal/app/datadir"
	"github.com/cqrsflow/cqrsflow/internal/app/deployment"
	"github.com/cqrsflow/cqrsflow/internal/app/metrics"
	"github.com/cqrsflow/cqrsflow/internal/app/monitor"
	"github.com/cqrsflow/cqrsflow/internal/app/preparer"
	"github.com/cqrsflow/cqrsflow/internal/base/clock"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/base/suspend"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/config/devfile"
	"github.com/cqrsflow/cqrsflow/internal/engine/pgstore"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/auth"
	"github.com/cqrsflow/cqrsflow/internal/http/httpserver"
	"github.com/cqrsflow/cqrsflow/internal/http/ops"
	"github.com/cqrsflow/cqrsflow/internal/http/sse"
	"github.com/cqrsflow/cqrsflow/internal/kafka/deadmembers"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgschema"
	"github.com/cqrsflow/cqrsflow/internal/publish"
	"github.com/cqrsflow/cqrsflow/internal/reads"
	"github.com/cqrsflow/cqrsflow/internal/schema/personal"
	"github.com/cqrsflow/cqrsflow/internal/schema/serde"
	"github.com/cqrsflow/cqrsflow/internal/security/policy"
	"github.com/cqrsflow/cqrsflow/internal/wire/signature"
	queryserver "github.com/cqrsflow/cqrsflow/query/server"
)

// Process is a running program. Its exported fields are for features, which may use them only in their start steps.
type Process struct {
	Program  *Program
	Settings *config.Settings
	Options
	// Local is true if Kafka is embedded. The process then creates its topics, and keeps its secrets in the data
	// directory.
	Local bool
	Log   *slog.Logger
	// Group runs the goroutines of the process, and stops them in order.
	Group *lifecycle.Group
	// URL is the address of the public port for clients on this machine. It is empty if the application serves the App.
	URL string
	// Clock has the application's time, which recorded times and deadlines use. It is the real time, unless
	// package cqrsflowtest has shifted it before the first phase. Timeouts and leases always use the real time.
	Clock clock.Clock
	// IsDisposable is true if the data of embedded servers need not survive a crash of the machine. Package
	// cqrsflowtest sets it before the first phase.
	IsDisposable bool
	// SharesKafka is true if a Local process uses a Kafka that also has the topics of others. Package cqrsflowtest sets
	// it.
	SharesKafka bool

	// The following fields are set before the Configure phase, or during it.
	//
	// Ops serves the operations port: health checks, metrics and the requests of operators.
	Ops *ops.Server
	// Kafka contains the options for creating Kafka clients.
	Kafka []kgo.Opt
	// Keys sign and verify principals. The field is nil if no keys are configured.
	Keys *signature.Keyring
	// Policies authorize requests. The field is nil if policies are turned off.
	Policies *policy.Engine
	// Verifiers check access tokens.
	Verifiers []auth.Verifier
	// Searcher replaces PostgreSQL's full-text search, unless it is nil.
	Searcher reads.Searcher
	// SchemaRegistry has the schemas of foreign topics. It is nil in a program without registry.Part.
	SchemaRegistry *serde.Client

	// Cipher encrypts and decrypts personal fields. It is set in the Connect phase, and is nil in a program without
	// personal data.
	Cipher personal.Cipher
	// LostErasures, FindErasures and HasLiveKeys are those of processor.Config. They are set in the Connect phase, for
	// the "command" role of a program with personal data.
	LostErasures personal.Erasures
	FindErasures func(context.Context, []personal.Key) (personal.Erasures, error)
	HasLiveKeys  func(context.Context, *personal.Key) (bool, error)
	// EraseSubject erases the personal data of a subject in the streams that belong to no tenant. It checks no
	// permission, and needs the "api" role. After an error, the caller must try again. It is set in the Connect phase,
	// and is nil in a program without personal fields.
	EraseSubject func(ctx context.Context, subject string) error

	// The following fields are set before the Serve phase, or during it, if a role needs them.
	//
	// Client is the shared Kafka client for administrative requests.
	Client *kgo.Client
	// Store is the PostgreSQL database with the read models.
	Store *pgstore.Store
	// Streams are the open live queries.
	Streams *sse.Streams
	// API contains the additions of features to the "api" role.
	API api.Extensions
	// Backends are the handlers behind the gateway, by name.
	Backends map[string]http.Handler
	// Handler serves the public port.
	Handler http.Handler
	// Notes are lines for the first screen of `cqrsflow dev`. Steps add them, up to the Ready phase.
	Notes []string

	app *App
	// steps contains the steps that features have registered with At, by phase.
	steps [phases][]func(context.Context) error

	public  publicPort
	opsPort net.Listener
	// mounted are the handlers by path, for a process without a gateway.
	mounted map[string]http.Handler

	metrics *metrics.Metrics
	monitor *monitor.Monitor
	// consumers contains the consumers of all kinds. The start steps fill it in.
	consumers *consumeradmin.Admin
	// recordingDatabase keeps the consumers that notice a loss of PostgreSQL from each recording it.
	recordingDatabase sync.Mutex
	// supervisor pauses the consumers that this process runs. It is nil if no role has consumers.
	supervisor *supervisor

	admin *kadm.Client
	// self identifies this process in its consumer groups.
	self deadmembers.Process
	// members removes dead processes from the consumer groups of this process.
	members *deadmembers.Watcher
	// isolated suspends work while this process is cut off from a server that other processes reach.
	isolated suspend.Switch
	// readers restarts work that keeps data from PostgreSQL in memory.
	readers suspend.Switch
	// topicIDs are the recorded IDs of the topics, by name.
	topicIDs map[string][16]byte
	// newLogs are the logs that this release adds to the system.
	newLogs []string
	// personalStores names the subscribers that store personal data in any recorded release.
	personalStores []string

	// publisher is nil until a role or the application publishes commands. publisherMu guards its creation.
	publisher   *publish.Publisher
	publisherMu sync.Mutex
	// commandKeys sign and verify commands. The field equals Keys, but is signature.Unkeyed if policies are off and no
	// keys are configured.
	commandKeys *signature.Keyring
	// preparer runs the functions of cqrsflow.Prepare.
	preparer *preparer.Preparer
	// reads returns the service for queries from Go.
	reads func() (*queryserver.Service, error)
	// customPool returns the pool for the application's code.
	customPool func() (*pgxpool.Pool, error)
}

// drainTimeout is how long requests and batches may continue when the process stops. It is shorter than the timeout of
// the whole stop, so that there is time to close the remaining components.
const drainTimeout = lifecycle.DefaultStopTimeout * 4 / 5

// Has reports whether the process has at least one of the roles.
func (p *Process) Has(roles ...string) bool {
	return deployment.HasRole(p.Settings, roles...)
}

// Consumers returns the consumers that the process can manage. It is complete in the Serve phase.
func (p *Process) Consumers() *consumeradmin.Admin { return p.consumers }

// Public reports whether a role of the process is served on the public port.
func (p *Process) Public() bool {
	return slices.ContainsFunc(p.Settings.RunningRoles(), func(r config.Role) bool { return r.Public })
}

// start runs the start sequence. The caller must wait for p.Group, even after an error.
func (p *Process) start(ctx context.Context) error {
	type step = func(context.Context) error
	// when returns the steps if they are needed, and otherwise no steps.
	when := func(needed bool, steps ...step) []step {
		if needed {
			return steps
		}

		return nil
	}

	// The ports come first, so that a port that is in use is reported before anything has started.
	if err := p.open(); err != nil {
		return err
	}

	sequence := slices.Concat(
		p.steps[Servers],
		[]step{p.configure},
		p.steps[Configure],
		when(deployment.NeedsSetting(p.Settings, "kafka.brokers"), p.connectKafka, p.checkTopics, p.checkSchemas),
		p.steps[Connect],
		when(p.Has(config.RoleProject, config.RoleReact, config.RoleAPI), p.superviseConsumers),
		when(p.Has(config.RoleProject, config.RoleAPI), p.openStore, p.watchDatabase),
		when(p.watchesServers(), p.watchServers),
		when(p.Has(config.RoleProject), p.watchCheckpoints),
		when(p.Local && p.Has(config.RoleCommand), p.refuseLosses),
		when(p.Has(config.RoleCommand), p.startProcessor),
		when(p.Has(config.RoleProject), p.startProjections),
		when(p.Has(config.RoleReact, config.RoleAPI), p.openReactors),
		[]step{p.createMonitor},
		when(deployment.PublishesCommands(p.Settings), p.startPublisher),
		[]step{p.openStreams},
		p.steps[Serve],
		[]step{p.startAPI},
		when(p.Has(config.RoleAPI), p.startWorkers),
		p.steps[Front],
		[]step{p.startHTTP},
		when(p.Local, p.writeDevFile),
	)
	for _, step := range sequence {
		if err := ctx.Err(); err != nil {
			return err
		}

		if err := retryStep(ctx, step, p.Settings.Roles.StartWait, p.Ops, p.Log); err != nil {
			return err
		}
	}

	forOperators := consumerserver.HTTPConfig{Admin: p.consumers, Monitor: p.monitor, Aggregates: p.Program.Open()}
	consumerserver.MountOnOperationsPort(p.Ops, forOperators, p.Log)
	p.Ops.Started()

	attrs := []any{"roles", strings.Join(p.Settings.Roles.Roles, ",")}
	if p.public.server != nil {
		attrs = append(attrs, "http", p.public.server.Addr())
	}

	p.Log.Info("started", attrs...)
	p.Group.Task(lifecycle.Intake, "after the start", p.afterStart)
	return nil
}

// open locks the data directory, opens the ports, and lets the features register their steps. It continues after an
// error, so that the user learns about all ports that are in use at once.
func (p *Process) open() error {
	embedsServers := p.Embed && (p.Local || !p.Settings.Has("postgres.url"))
	if embedsServers {
		lock, err := datadir.LockServers(p.Settings)
		if err != nil {
			return err
		}

		p.Group.OnClose("data directory", lock.Release)

		// A killed process may have left its addresses in this file, and the command line would try to use them.
		if err := devfile.Remove(p.Settings.General.Data); err != nil {
			return err
		}
	}

	var errs []error
	if p.Standalone && p.Public() {
		errs = append(errs, p.listenPublic())
	}

	var err error
	p.opsPort, err = p.Listen("ops.addr", p.Settings.Roles.Ops)
	errs = append(errs, err)

	for _, feature := range p.Program.Features {
		if feature.Start != nil {
			errs = append(errs, feature.Start(p))
		}
	}

	return errors.Join(errs...)
}

// configure creates the components that all roles share. It runs when the addresses of the servers are known.
func (p *Process) configure(context.Context) error {
	settings := p.Settings
	if p.Has(config.RoleCommand, config.RoleReact) {
		lock, err := datadir.LockInstance(settings)
		if err != nil {
			return err
		}

		p.Group.OnClose("name of the process", lock.Release)
	}

	keysErr := p.Secret(&settings.Principals.Keys, principalFile, "dev:")
	tokenErr := p.Secret(&settings.Client.Token, "token", "")
	if err := errors.Join(keysErr, tokenErr); err != nil {
		return err
	}

	kafkaOptions, err := settings.Kafka.Options()
	if err != nil {
		return err
	}

	if p.watchesServers() {
		settings.Postgres.Connections = new(pgschema.Connections)
	}

	self := deadmembers.New(settings.General.System, settings.Processor.Instance, p.opsPort.Addr().String())
	p.self = self
	p.members = deadmembers.NewWatcher(self, p.Log)
	if deployment.NeedsSetting(settings, "kafka.brokers") && !p.Local {
		brokers, err := kafkaclient.NewWatcher(kafkaOptions, p.Log)
		if err != nil {
			return settings.InvalidValue("kafka.brokers", err)
		}

		p.Group.Go(lifecycle.Last, "dropped brokers", brokers.Run)
		kafkaOptions = slices.Concat(kafkaOptions, brokers.Options())
	}

	// Many components append to these options. Clip removes the spare capacity, so that each append makes a copy.
	p.Kafka = slices.Clip(slices.Concat(
		[]kgo.Opt{kgo.WithLogger(&kafkaLog{log: p.Log})},
		kafkaOptions,
		[]kgo.Opt{kgo.ClientID(self.ClientID()), kgo.WithHooks(p.members)},
	))

	hosts := httpserver.Hosts(settings.Roles.Hosts)
	if err := hosts.Check(); err != nil {
		return settings.InvalidValue("http.hosts", err)
	}

	p.Ops = ops.New(ops.Config{Logger: p.Log, Token: settings.Client.Token, Nonce: self.Nonce, Hosts: hosts})
	p.consumers = &consumeradmin.Admin{
		Prefix:  settings.General.Prefix,
		Logs:    p.Program.Names(),
		Types:   p.Program.ByName(),
		Names:   p.Program.ConsumerNames(settings),
		Changed: func(context.Context) {},
		Now:     p.Now,
		Log:     p.Log,
	}
	p.metrics = metrics.New()

	metricsErr := p.Register(p.metrics.Collectors()...)
	policiesErr := p.readPolicies()
	if err := errors.Join(metricsErr, policiesErr); err != nil {
		return err
	}

	p.Group.Go(lifecycle.Last, "operations port", func(ctx context.Context) error {
		return p.Ops.Serve(ctx, p.opsPort)
	})
	p.Group.Defer("publisher", p.closePublisher) // This runs after all users of the publisher have ended.
	p.Log.Info("starting", "roles", strings.Join(settings.Roles.Roles, ","), "ops", p.opsPort.Addr().String())
	return nil
}

// Register adds metrics to the operations port. It also adds them to the application's registry, if there is one, until
// the process stops.
func (p *Process) Register(collectors ...prometheus.Collector) error {
	for _, collector := range collectors {
		p.Ops.Registry().MustRegister(collector)
		if p.Metrics == nil {
			continue
		}

		if err := p.Metrics.Register(collector); err != nil {
			return fmt.Errorf("%w: cqrsflow.Config.Metrics: %w; give each App a separate registry or label "+
				"(prometheus.WrapRegistererWith)", event.ErrConfig, err)
		}

		p.Group.Defer("metrics", func() { p.Metrics.Unregister(collector) })
	}

	return nil
}
