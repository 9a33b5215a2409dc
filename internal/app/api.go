package app

import (
	"context"
	"fmt"
	"sync"

	"github.com/cqrsflow/cqrsflow/consumers/runner/reactors"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgschema"
	"github.com/cqrsflow/cqrsflow/internal/readside/deadline"
	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
	"github.com/cqrsflow/cqrsflow/query"
	"github.com/cqrsflow/cqrsflow/topology"
)

// startAPI is the role api: the HTTP API, for commands and queries. Without it, queries from Go get a query service
// when they first need it.
func (p *Process) startAPI(context.Context) error {
	p.reads = sync.OnceValues(func() (*queryservice.Service, error) {
		if p.Store == nil {
			return nil, fmt.Errorf("%w: queries need the role api or project in this process: see %s",
				event.ErrConfig, p.Settings.Name("roles"))
		}

		c, err := p.queries()
		if err != nil {
			return nil, err
		}

		return api.NewQueryService(c)
	})
	if !p.Has(config.RoleAPI) {
		return nil
	}

	c, err := p.queries()
	if err != nil {
		return err
	}

	if c.Authenticate, err = p.Authenticate(); err != nil {
		return err
	}

	c.Commands = p.publisher
	c.Partitions = p.publisher.Partitions
	c.Signer = p.signer("")
	c.ForeignLogin = p.Login != nil
	c.MaxBody = int64(p.Settings.Roles.MaxBody)
	c.Live.Streams = p.Streams
	c.MaxBatchBody = max(16<<20, c.MaxBody)
	for _, t := range p.Program.Logs {
		names := topology.TopicsOf(p.Settings.General.Prefix, t.Name)
		c.Topics = append(c.Topics, api.Topics{
			Type:     t,
			Commands: names.Commands,
			Events:   names.Events,
			Outcomes: names.Outcomes,
		})
	}

	c.Reactions = p.reactions
	c.Pipeline = p.monitor
	p.Group.Go(lifecycle.Last, "pipeline", func(ctx context.Context) error { return p.monitor.Run(ctx, c.Progress) })
	made, err := api.New(c)
	if err != nil {
		return err
	}

	p.Backends[config.RoleAPI] = made
	p.reads = func() (*queryservice.Service, error) { return made.Queries(), nil }
	p.keepDeadlines(p.Store.Pool())
	return nil
}

// queries returns the configuration of an API that answers all queries.
func (p *Process) queries() (api.Config, error) {
	all, pool := p.Program, p.Store.Pool()
	c := api.Config{
		Aggregates: all.Open(),
		Models:     all.Models(),
		Comments:   all.Comments,
		Composites: all.Composites,
		Extensions: p.API,
		Tracer:     p.Tracer,
		Logger:     p.Log,
	}
	if p.Policies != nil {
		c.Access = p.Policies
	}

	for _, l := range all.Lists {
		rows := readstore.NewStates(pool, l)
		listed := api.Listed{Collection: l, States: rows}
		if p.Searcher != nil && len(l.Texts) > 0 {
			listed.States = p.Searcher.Search(rows)
		}

		c.Lists = append(c.Lists, listed)
	}

	for _, q := range all.Queries {
		c.Own = append(c.Own, api.Own{
			Operation: q.Operation, Reads: q.Reads, Action: q.Action,
			Handle: func(ctx context.Context, r *query.Request) (any, error) { return q.Run(ctx, pool, r) },
		})
	}

	waiter, err := readstore.NewWaiter(readstore.WaiterConfig{
		Pool:   pool,
		Direct: p.Settings.Postgres.Direct(),
		Logger: p.Log,
	})
	if err == nil {
		p.Group.Go(lifecycle.Last, "checkpoint waiter", waiter.Run)
		c.ReadPostgres(pool, waiter)
	}

	return c, err
}

// keepDeadlines sends the commands of deadlines. It is part of the role api because that has the lists, a publisher
// and the keys.
func (p *Process) keepDeadlines(pool pgschema.DB) {
	for _, d := range p.Program.Deadlines {
		k := &deadline.Keeper{
			Deadline: d,
			States:   readstore.NewStates(pool, d.List),
			Do:       p.As(reactors.ServiceName).Do,
			Logger:   p.Log,
		}
		p.Group.Go(lifecycle.Drain, "deadline "+d.Name(), k.Run)
	}
}

// reactions returns the IDs of commands that reactors and deadlines may have sent because of an event. The IDs are
// derived from the event, so nothing has to be looked up. It covers the first eight commands of each reaction; most
// have only one.
func (p *Process) reactions(e *event.Envelope) (ids []string) {
	for _, r := range p.consumers.Reactors {
		for n := range 8 {
			ids = append(ids, reactors.CommandID(r.Name(), e, n))
		}
	}

	for _, d := range p.Program.Deadlines {
		if d.List.Type.Name == e.Aggregate {
			ids = append(ids, reactors.CommandID(d.Name(), e, 0))
		}
	}

	return ids
}
