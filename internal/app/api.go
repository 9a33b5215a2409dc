package app

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/app/consumeradmin"
	"github.com/cqrsflow/cqrsflow/internal/base/cause"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/engine/deadline"
	"github.com/cqrsflow/cqrsflow/internal/engine/reactors"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/api/documents"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgschema"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
	queryserver "github.com/cqrsflow/cqrsflow/query/server"
	"github.com/cqrsflow/cqrsflow/topology"
)

const (
	// minBatchBodyLimit is the lowest size limit, in bytes, for a request with a batch of commands.
	minBatchBodyLimit = 16 << 20
	// maxTracedCommands is how many of a reactor's commands for one event and stream reactionIDs returns. Most
	// reactors send only one.
	maxTracedCommands = 8
)

// startAPI starts the "api" role: the HTTP API for commands and queries. It also runs in a process without that role,
// because the application can run queries from Go there. The query service is then created by the first query.
func (p *Process) startAPI(context.Context) error {
	p.reads = sync.OnceValues(func() (*queryserver.Service, error) {
		if p.Store == nil {
			return nil, fmt.Errorf("%w: queries need the role api or project in this process: see %s",
				event.ErrConfig, p.Settings.Name("roles"))
		}

		return queryserver.New(p.Group, p.queryConfig())
	})
	if !p.Has(config.RoleAPI) {
		return nil
	}

	cfg := api.Config{
		Aggregates: p.Program.Open(),
		Comments:   p.Program.Comments,
		Composites: p.Program.Composites,
		Extensions: p.API,
		Now:        p.Now,
		Tracer:     p.Tracer,
		Logger:     p.Log,
	}
	var err error
	if cfg.Authenticate, err = p.Authenticate(); err != nil {
		return err
	}

	if cfg.Routes, err = p.routesConfig(); err != nil {
		return err
	}

	queries := p.queryConfig()
	queries.HasLogin = cfg.Authenticate != nil
	queries.Partitions = p.publisher.Partitions
	if cfg.Reads, err = queryserver.New(p.Group, queries); err != nil {
		return err
	}

	cfg.Commands = p.publisher
	cfg.Signer = p.signer("")
	cfg.Preparer = p.preparer
	cfg.ForeignLogin = p.Login != nil
	cfg.Proxies = p.Proxies()
	cfg.MaxBody = int64(p.Settings.Roles.MaxBody)
	cfg.Streams = p.Streams
	cfg.MaxBatchBody = max(minBatchBodyLimit, cfg.MaxBody)
	for _, aggregateType := range p.Program.Logs {
		names := topology.TopicsOf(p.Settings.General.Prefix, aggregateType.Name)
		cfg.Topics = append(cfg.Topics, documents.Topics{
			Type:     aggregateType,
			Commands: names.Commands,
			Events:   names.Events,
			Outcomes: names.Outcomes,
		})
	}

	cfg.Reactions = p.reactionIDs
	cfg.Admin = p.consumers
	cfg.Monitor = p.monitor
	handler, err := api.New(cfg)
	if err != nil {
		return err
	}

	p.warnOfDeniedPublicQueries()
	p.Backends[config.RoleAPI] = handler
	p.reads = func() (*queryserver.Service, error) { return cfg.Reads, nil }
	p.startDeadlines(p.Store.Pool())
	p.Group.Go(lifecycle.Last, "pipeline", func(ctx context.Context) error {
		return p.monitor.Run(ctx, cfg.Reads.Progress())
	})
	return nil
}

// warnOfDeniedPublicQueries logs the public queries that need a login nevertheless. This is not an error, because an
// operator may remove a policy to close a query.
func (p *Process) warnOfDeniedPublicQueries() {
	for path, action := range p.Program.PublicQueries() {
		if p.Policies == nil || p.Policies.Scope(principal.Principal{}, action).IsNone() {
			p.Log.Warn("a public query needs a login until an enforced policy permits its action to anonymous callers",
				"path", path, "action", action)
		}
	}
}

// queryConfig returns the configuration of the query service, without the fields that only the "api" role knows.
func (p *Process) queryConfig() queryserver.Config {
	return queryserver.Config{
		Aggregates: p.Program.Open(),
		Lists:      p.Program.Lists,
		Models:     slices.Concat(p.API.MoreModels, p.Program.Models()),
		Indexes:    p.Program.IndexModels(),
		Queries:    p.Program.Queries,
		Pool:       p.Store.Pool(),
		Direct:     p.Settings.Postgres.Direct(),
		Searcher:   p.Searcher,
		Cipher:     p.Cipher,
		Policies:   p.Policies,
		Logger:     p.Log,
	}
}

// startDeadlines starts sending the commands of deadlines. This is part of the "api" role, because that role has
// everything that is needed: the lists, a publisher and the signing keys.
func (p *Process) startDeadlines(pool pgschema.DB) {
	for _, d := range p.Program.Deadlines {
		scheduler := &deadline.Scheduler{
			Deadline: d,
			States:   readstore.NewStates(pool, d.List),
			Do:       p.As(reactors.ServiceName).Do,
			Now:      p.ReachedTime,
			Logger:   p.Log,
		}
		consumer := consumeradmin.Due{Scheduler: scheduler}
		p.AddConsumer(consumer)
		p.RunConsumer(Running{Consumer: consumer, Stage: lifecycle.Drain, Run: scheduler.Run, Report: consumer.Report})
	}
}

// reactionIDs returns the IDs of commands that reactors and deadlines may have sent because of an event. The IDs are
// derived from the event, so nothing has to be looked up.
func (p *Process) reactionIDs(e *event.Envelope) (ids []string) {
	for _, r := range p.Program.Reactors {
		if r.Outbound != nil { // An outbound topic sends no commands.
			continue
		}

		for commandType := range r.Targets {
			firstID := reactors.CommandID(r.Name, e, commandType)
			for n := range maxTracedCommands {
				ids = append(ids, cause.IndexedID(firstID, n))
			}
		}
	}

	for _, d := range p.Program.Deadlines {
		if d.List.Type.Name == e.Aggregate {
			ids = append(ids, deadline.CommandID(d.Name(), e, 0))
		}
	}

	return ids
}
