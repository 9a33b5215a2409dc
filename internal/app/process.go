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

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers/runner/pgstore"
	"github.com/cqrsflow/cqrsflow/consumers/runner/reactors"
	"github.com/cqrsflow/cqrsflow/consumers/runner/rebuild"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/auth"
	"github.com/cqrsflow/cqrsflow/internal/http/httpserver"
	"github.com/cqrsflow/cqrsflow/internal/http/ops"
	"github.com/cqrsflow/cqrsflow/internal/http/sse"
	"github.com/cqrsflow/cqrsflow/internal/kafka/deadmembers"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
	"github.com/cqrsflow/cqrsflow/internal/security/policy"
	"github.com/cqrsflow/cqrsflow/producer"
)

// Process is a running program. Its exported fields are for features, which use them only in the steps of the start.
type Process struct {
	Program  *Program
	Settings *config.Settings
	Options
	// Local is true if Kafka is embedded. The process then creates its topics, and keeps its secrets in the data
	// directory.
	Local bool
	Log   *slog.Logger
	Group *lifecycle.Group
	// URL is that of the public port, for clients on this machine; empty if the program serves the App.
	URL string

	// These exist from the phase Configure on. Keys verify and sign principals, and Policies decide; either may be nil.
	Ops      *ops.Server
	Kafka    []kgo.Opt
	Keys     *principal.Keyring
	Policies *policy.Engine
	// Verifiers check access tokens.
	Verifiers []auth.Verifier
	// Searcher replaces PostgreSQL's full-text search; nil if nothing does.
	Searcher Searcher

	// These exist from the phase Serve on, if a role needs them.
	Client *kgo.Client
	Store  *pgstore.Store
	// Streams are the open live queries.
	Streams *sse.Streams
	// API has what features add to the role api.
	API api.Extensions
	// Backends are the handlers behind the gateway by name, and Handler is that of the public port.
	Backends map[string]http.Handler
	Handler  http.Handler
	// Notes are lines for the first screen of `cqrsflow dev`, from the phase Ready.
	Notes []string

	app   *App
	steps [phases][]func(context.Context) error
	// public is nil unless the process serves the public port itself. serving counts it while it does.
	public      *httpserver.Server
	certificate *httpserver.Certificate
	serving     sync.WaitGroup
	opsPort     net.Listener
	// mounted are the handlers by path, where there is no gateway.
	mounted map[string]http.Handler
	metrics *metrics
	// flow measures the pipeline for the role api.
	flow *pipeline
	// projections are those whose store is open. drivers are those that this process feeds.
	projections []projection
	drivers     []*rebuild.Driver
	admin       *kadm.Client
	// members removes dead processes from the consumer groups that this one is in.
	members *deadmembers.Watcher
	// reactors run in the role react. The role api has them to manage their parked events.
	reactors []*reactors.Reactor
	// publisher is nil until something publishes commands. connecting guards it.
	publisher  *producer.Publisher
	connecting sync.Mutex
	// commandKeys are those for commands: Keys, or principal.Unkeyed.
	commandKeys *principal.Keyring
	// topicIDs are the recorded IDs of the topics.
	topicIDs map[string][16]byte
	// reads returns the API for queries from Go.
	reads func() (*queryservice.Service, error)
}

// Has reports whether the process has one of these roles.
func (p *Process) Has(roles ...string) bool {
	return slices.ContainsFunc(p.Settings.Roles.Roles, func(role string) bool { return slices.Contains(roles, role) })
}

// Public reports whether a role of the process is served on the public port.
func (p *Process) Public() bool {
	return slices.ContainsFunc(p.Settings.Running(), func(r config.Role) bool { return r.Public })
}

// needs reports whether a role of the process needs a setting.
func (p *Process) needs(key string) bool {
	return slices.ContainsFunc(p.Settings.Running(), func(r config.Role) bool { return slices.Contains(r.Needs, key) })
}

// publishes reports whether a role of the process sends its callers' commands.
func (p *Process) publishes() bool {
	return slices.ContainsFunc(p.Settings.Running(), func(r config.Role) bool { return r.Public && r.Signs })
}

// start is the start sequence. The caller must wait for the group, even after an error.
func (p *Process) start(ctx context.Context) error {
	type step = func(context.Context) error
	when := func(needed bool, steps ...step) []step {
		if needed {
			return steps
		}

		return nil
	}
	// The ports come first, so that one in use is reported before anything has started.
	if err := p.open(); err != nil {
		return err
	}

	for _, step := range slices.Concat(
		p.steps[Servers],
		[]step{p.configure},
		p.steps[Configure],
		when(p.needs("kafka.brokers"), p.checkTopics, p.checkSchemas),
		p.steps[Connect],
		when(p.Has(config.RoleProject, config.RoleAPI), p.openStore),
		when(p.Has(config.RoleCommand), p.startProcessor),
		when(p.Has(config.RoleProject), p.startProjections),
		when(p.Has(config.RoleReact, config.RoleAPI), p.openReactors),
		when(p.Has(config.RoleReact), p.startReactors),
		when(p.publishes(), p.startPublisher),
		[]step{p.openStreams},
		p.steps[Serve],
		[]step{p.startAPI},
		p.steps[Front],
		[]step{p.startHTTP},
		when(p.Local, p.announce),
	) {
		if err := ctx.Err(); err != nil {
			return err
		}

		if err := p.await(ctx, step); err != nil {
			return err
		}
	}

	p.handleParked()
	p.handleVersions()
	p.Ops.Started()
	attrs := []any{"roles", strings.Join(p.Settings.Roles.Roles, ",")}
	if p.public != nil {
		attrs = append(attrs, "http", p.public.Addr())
	}

	p.Log.Info("started", attrs...)
	p.afterStart()
	return nil
}

// open takes the data directory and the ports, and lets the features register their steps. Its error has the reason and
// the setting for each port that it cannot open, because often several are in use.
func (p *Process) open() error {
	if p.Embed && (p.Local || !p.Settings.Has("postgres.url")) {
		if err := p.lockData(); err != nil {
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
	for _, f := range p.Program.Features {
		if f.Start != nil {
			errs = append(errs, f.Start(p))
		}
	}

	return errors.Join(errs...)
}

// configure makes what all roles share, once the servers' addresses are known.
func (p *Process) configure(context.Context) error {
	s := p.Settings
	if p.Has(config.RoleCommand, config.RoleReact) {
		lock, err := takeInstance(s)
		if err != nil {
			return err
		}

		p.Group.OnClose("name of the process", lock.Release)
	}

	if err := errors.Join(p.Secret(&s.Principals.Keys, principalFile, "dev:"),
		p.Secret(&s.Client.Token, "token", "")); err != nil {
		return err
	}

	opts, err := s.Kafka.Options()
	if err != nil {
		return err
	}

	self := deadmembers.New(s.General.System, s.Processor.Instance, p.opsPort.Addr().String())
	p.members = deadmembers.NewWatcher(self, p.Log)
	if p.needs("kafka.brokers") && !p.Local {
		brokers, err := kafkaclient.NewWatcher(opts, p.Log)
		if err != nil {
			return s.Wrong("kafka.brokers", err)
		}

		p.Group.Go(lifecycle.Last, "dropped brokers", brokers.Run)
		opts = slices.Concat(opts, brokers.Options())
	}

	p.Kafka = slices.Clip(slices.Concat([]kgo.Opt{kgo.WithLogger(&kafkaLog{log: p.Log})}, opts,
		[]kgo.Opt{kgo.ClientID(self.ClientID()), kgo.WithHooks(p.members)}))
	p.Ops = ops.New(ops.Config{Logger: p.Log, Token: s.Client.Token, Nonce: self.Nonce})
	p.metrics, p.flow = newMetrics(), newPipeline(p)
	if err := errors.Join(p.Register(p.metrics.collectors()...), p.readPolicies()); err != nil {
		return err
	}

	p.Group.Go(lifecycle.Last, "operations port", func(ctx context.Context) error {
		return p.Ops.Serve(ctx, p.opsPort)
	})
	p.Group.OnClose("publisher", p.closePublisher) // after everything that publishes has ended
	p.Log.Info("starting", "roles", strings.Join(s.Roles.Roles, ","), "ops", p.opsPort.Addr().String())
	return nil
}

// Register adds metrics to the operations port, and to the program's registry while the process runs.
func (p *Process) Register(collectors ...prometheus.Collector) error {
	for _, c := range collectors {
		p.Ops.Registry().MustRegister(c)
		if p.Metrics == nil {
			continue
		}

		if err := p.Metrics.Register(c); err != nil {
			return fmt.Errorf("%w: cqrsflow.Config.Metrics: %w; give each App a registry or a label of its own "+
				"(prometheus.WrapRegistererWith)", event.ErrConfig, err)
		}

		p.Group.OnClose("metrics", func() error { p.Metrics.Unregister(c); return nil })
	}

	return nil
}

// afterStart runs Options.Started or, without one, the phase Ready.
func (p *Process) afterStart() {
	p.Group.Task(lifecycle.Intake, "after the start", func(ctx context.Context) error {
		if p.Started != nil {
			return p.Started(ctx, p)
		}
		if len(p.steps[Ready]) == 0 {
			return nil
		}

		return p.AwaitReady(ctx, func(int64, int64) {})
	})
}
