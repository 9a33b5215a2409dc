package app

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.opentelemetry.io/otel/trace"

	"github.com/cqrsflow/cqrsflow/consumers/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/consumers/rebuild"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/accounts"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/elastic"
	"github.com/cqrsflow/cqrsflow/internal/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/members"
	"github.com/cqrsflow/cqrsflow/internal/program"
	"github.com/cqrsflow/cqrsflow/producer"
	"github.com/cqrsflow/cqrsflow/services/api"
	"github.com/cqrsflow/cqrsflow/services/identity"
	"github.com/cqrsflow/cqrsflow/services/identity/token"
	"github.com/cqrsflow/cqrsflow/services/ops"
	"github.com/cqrsflow/cqrsflow/services/policy"
	"github.com/cqrsflow/cqrsflow/topology"
)

// process has everything that the roles of one process share.
type process struct {
	cfg     *config.Settings
	log     *slog.Logger
	group   *lifecycle.Group
	ops     *ops.Server
	kafka   []kgo.Opt
	program *program.Set

	metrics *metrics
	// roles are those that start was called with.
	roles []string
	// flow measures the pipeline for the role api.
	flow *pipeline
	// tracer creates spans; nil if there is no collector.
	tracer trace.Tracer
	// store is opened when the first role needs it. index is nil without Elasticsearch.
	store *postgres.Store
	index *elastic.Client
	// projections are those whose store is open. drivers are those that this process feeds.
	projections []projection
	drivers     []*rebuild.Driver
	// client is used for topics and groups, mostly through admin.
	client *kgo.Client
	admin  *kadm.Client
	// members removes dead processes from the consumer groups that this one is in.
	members *members.Watcher
	// reactors run in the role react. The role api has them to manage their parked events.
	reactors []*reactor.Reactor
	// publisher is nil unless a role or an import publishes commands.
	publisher *producer.Publisher
	// identity is set in the role identity. prepared is its configuration.
	identity *identity.Service
	prepared identity.Config
	// dev is true in `cqrsflow dev`, which creates its topics itself and commits asynchronously.
	dev bool
	// keys verify and sign principals; nil if there are none. policies is nil if policies are off.
	keys     *principal.Keyring
	policies *policy.Engine
	// commandKeys are those for commands: keys, or principal.Unkeyed.
	commandKeys *principal.Keyring
	// tokenKeys are the keys for access tokens; nil if there is no folder of them.
	tokenKeys *token.Folder
	// providers are those of OpenID Connect whose tokens are accepted, too.
	providers []*token.Provider
	// trusted authenticates requests instead of the settings; nil unless another program runs this one.
	trusted api.Authenticate
	// accounts has the users and their sessions; nil if no role needs them.
	accounts *accounts.Store
	// topicIDs are the recorded IDs of the topics.
	topicIDs map[string][16]byte
}

// newProcess returns a process whose operations port will listen on opsPort.
func newProcess(cfg *config.Settings, s *program.Set, log *slog.Logger, dev bool, opsPort net.Listener) (*process, error) {
	opts, err := cfg.Kafka.Options()
	if err != nil {
		return nil, err
	}
	self := members.New(cfg.General.System, cfg.Processor.Instance, opsPort.Addr().String())
	watcher := members.NewWatcher(self, log)
	p := &process{cfg: cfg, log: log, program: s, dev: dev, members: watcher,
		kafka: append(opts, kgo.WithLogger(&kafkaLog{log: log}), kgo.ClientID(self.ClientID()), kgo.WithHooks(watcher)),
		group: lifecycle.New(lifecycle.Config{Logger: log}),
		ops:   ops.New(ops.Config{Logger: log, Token: cfg.Client.Token, Nonce: self.Nonce})}
	p.metrics, p.flow = newMetrics(p.ops.Registry()), newPipeline(p)
	p.openTelemetry()
	if err := p.readProviders(); err != nil {
		return nil, err
	}
	return p, p.readPolicies()
}

// serveOps starts the operations port.
func (p *process) serveOps(l net.Listener) {
	p.group.Go(lifecycle.Last, "operations port", func(ctx context.Context) error { return p.ops.Serve(ctx, l) })
}

// checkTopics checks the topics before any role starts. dev creates its topics itself. It also starts if they have lost
// data, because the loss can be accepted only while its Kafka runs; parts that had read further stop on their own.
func (p *process) checkTopics(ctx context.Context) error {
	client := p.client
	if client == nil { // it exists if this is a retry
		var err error
		if client, err = kafkaclient.New(p.kafka...); err != nil {
			return err
		}
		p.group.OnClose("Kafka connections", func() error { client.Close(); return nil })
		p.client, p.admin = client, kadm.NewClient(client)
		p.group.Go(lifecycle.Last, "members of consumer groups", func(ctx context.Context) error { return p.members.Run(ctx, client) })
	}
	t := topology.New(client, TopologyConfig(p.cfg), p.program.Names())
	if p.dev {
		plan, err := ApplyTopology(ctx, p.cfg, t, p.program.Types)
		if err != nil {
			return err
		}
		for _, f := range plan.Problems {
			p.log.Error("a topic cannot be as configured", "topic", f.Topic, "problem", f.Message)
		}
	}
	found, err := t.Check(ctx)
	for _, name := range p.program.Names() {
		if n := found[name].Partitions; n != 0 && int(n) != p.cfg.Topology.Partitions {
			p.log.Warn("the topics have another number of partitions than configured; it cannot change, and no more processes of a role than that can work",
				"aggregate", name, "has", n, "configured", p.cfg.Topology.Partitions)
			break // usually it is the same for all
		}
	}
	if p.dev && errors.Is(err, event.ErrCorrupt) {
		p.log.Error("starting anyway", "error", err)
		err = nil
	}
	if err == nil && !p.dev { // after the check above, which names the settings if Kafka does not answer
		err = p.ownPrefix(ctx)
	}
	if err == nil {
		p.topicIDs, err = t.Recorded(ctx)
	}
	if err == nil && slices.Contains(p.roles, config.RoleCommand) {
		p.group.Go(lifecycle.Last, "retention of topics", func(ctx context.Context) error { return p.watchRetention(ctx, t, retentionEvery) })
	}
	return err
}

// start starts roles. The caller must wait for the group, even after an error.
func (p *process) start(ctx context.Context, roles []string, http *publicPort) error {
	p.roles = roles
	has := func(role string) bool { return slices.Contains(roles, role) }
	if has(config.RoleIdentity) && !p.program.Accounts {
		return fmt.Errorf("%w: the role identity needs accounts: add cqrsflow.Accounts() to this program", event.ErrConfig)
	}
	// The steps that connect to a server leave nothing behind if they fail, so they can be retried.
	steps := []struct {
		needed bool
		start  func(context.Context) error
	}{
		{has(config.RoleIdentity) || (has(config.RoleAPI) || has(config.RoleGateway)) && p.cfg.Identity.TokenKeys != "", p.openKeys},
		{has(config.RoleIdentity), p.prepareIdentity},
		{slices.ContainsFunc(roles, func(role string) bool { return role != config.RoleGateway }), p.checkTopics},
		{p.program.Accounts && (has(config.RoleProject) || has(config.RoleAPI) || has(config.RoleIdentity)), func(ctx context.Context) error {
			return accounts.Migrate(ctx, p.cfg.Postgres.URL, p.cfg.General.Prefix)
		}},
		{has(config.RoleProject) || has(config.RoleAPI), p.openStore},
		{true, p.startPolicies},
		{p.program.Accounts && (has(config.RoleAPI) || has(config.RoleGateway) || has(config.RoleIdentity)), p.openAccounts},
		{has(config.RoleCommand), p.startProcessor},
		{has(config.RoleProject), p.startProjections},
		{has(config.RoleReact) || has(config.RoleAPI), p.openReactors},
		{has(config.RoleReact), p.startReactors},
		{has(config.RoleAPI) || has(config.RoleIdentity), p.startPublisher},
		{has(config.RoleAPI), func(ctx context.Context) error { return p.startAPI(ctx, http) }},
		{has(config.RoleIdentity), func(ctx context.Context) error { return p.startIdentity(ctx, http) }},
		{has(config.RoleGateway), func(ctx context.Context) error { return p.startGateway(ctx, http) }},
		{http != nil, func(context.Context) error { return p.startHTTP(http) }},
	}
	for _, s := range steps {
		if !s.needed {
			continue
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := p.await(ctx, s.start); err != nil {
			return err
		}
	}
	p.handleParked()
	p.handleVersions()
	p.ops.Started()
	return nil
}

// startProcessor starts the role command.
func (p *process) startProcessor(ctx context.Context) error {
	c := &p.cfg.Processor
	format, err := recordFormat(ctx, p.cfg, p.program.Types)
	if err != nil {
		return err
	}
	cfg := producer.Config{
		Kafka: p.kafka, Prefix: p.cfg.General.Prefix, Types: p.program.Types, TopicIDs: p.topicIDs, Dir: filepath.Join(p.cfg.General.Data, storesDir, p.cfg.General.Prefix),
		Instance: c.Instance, SessionTimeout: c.SessionTimeout,
		Workers: c.Workers, BatchRecords: c.BatchRecords, WindowCount: c.WindowCount, WindowAge: c.WindowAge, EventBytes: int(c.EventBytes),
		RoundEvents: c.RoundEvents, CacheBytes: int(c.CacheBytes / 2), StoreCacheBytes: int64(c.CacheBytes / 2),
		Authorize: p.authorizer(), Principals: p.commandKeys, Reject: c.Reject, Format: format,
		Tracer: p.tracer, Logger: p.log, Hooks: p.metrics.hooks(p.program.Names()),
	}
	proc, err := producer.NewProcessor(cfg)
	if err != nil {
		return err
	}
	p.group.Go(lifecycle.Drain, "command processor", proc.Run)
	p.ops.Register(config.RoleCommand, func() (bool, string) { return processorReady(proc.Status()) })
	return nil
}

// processorReady reports whether every worker has joined the group and all assigned partitions serve.
func processorReady(parts []producer.Partition, joined bool, why error) (bool, string) {
	if !joined && why != nil {
		return false, "not in the group: " + why.Error()
	}
	if !joined {
		return false, "waiting for the group to assign partitions"
	}
	for _, part := range parts {
		if part.State != "serving" {
			why := fmt.Sprintf("%s/%d is %s", part.Aggregate, part.Number, part.State)
			if part.Err != nil {
				why += ": " + part.Err.Error()
			}
			return false, why
		}
	}
	return true, fmt.Sprintf("%d partitions", len(parts))
}

// answered is called when a command of this process has an outcome, or its caller stops waiting.
func (p *process) answered(aggregate string, took time.Duration, err error) {
	p.metrics.answered(aggregate, took, err)
	if err == nil {
		p.flow.decided.Took(aggregate, took)
	}
}

// startPublisher starts the publisher of commands. It is ready when outcomes are being read.
func (p *process) startPublisher(ctx context.Context) error {
	if p.publisher != nil {
		return nil
	}
	pub, err := producer.NewPublisher(ctx, producer.PublisherConfig{Kafka: p.kafka, Prefix: p.cfg.General.Prefix, Aggregates: p.program.Names(), Answered: p.answered, Seen: p.flow.seen,
		Tracer: p.tracer, Logger: p.log})
	if err != nil {
		return err
	}
	p.publisher = pub
	p.group.OnClose("publisher", func() error { pub.Close(); return nil }) // after everything that publishes has ended
	p.ops.Register("publisher", func() (bool, string) {
		select {
		case <-pub.Ready():
			return true, ""
		default:
			return false, "outcomes are not being read yet"
		}
	})
	return nil
}
