package app

import (
	"context"
	"log/slog"
	"slices"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch"
	"github.com/cqrsflow/cqrsflow/consumers/history"
	"github.com/cqrsflow/cqrsflow/consumers/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/postgres/erasures"
	"github.com/cqrsflow/cqrsflow/consumers/postgres/experiments"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/consumers/rebuild"
	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/consumers/subscribe"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/pgschema"
	"github.com/cqrsflow/cqrsflow/internal/program"
)

// sqlProjections returns all projections into PostgreSQL.
func sqlProjections(s *program.Set, prefix string) []postgres.Projection {
	return append(builtInProjections(s, prefix), s.ReadModels()...)
}

// Verifiable returns the projections whose rows depend on nothing but the events, so that they can be compared with the log.
func Verifiable(s *program.Set) []postgres.Projection {
	return slices.DeleteFunc(sqlProjections(s, ""), func(p postgres.Projection) bool { return p.Model.Name() == erasures.Name })
}

// builtInProjections returns those that the program does not add.
func builtInProjections(s *program.Set, prefix string) []postgres.Projection {
	var out []postgres.Projection
	if s.Accounts {
		out = append(out, erasures.Projection(pgschema.Names{Prefix: prefix}))
	}
	if s.Experiments {
		out = append(out, experimentsProjection(s))
	}
	return append(out, history.Projection())
}

// experimentsProjection returns the projection of experiments and of all aggregate types that experiments can use,
// which are the open ones.
func experimentsProjection(s *program.Set) postgres.Projection {
	var experiment *aggregates.Type
	var others []string
	for _, t := range s.Open() {
		if t.Name == experiments.Aggregate {
			experiment = t
		} else {
			others = append(others, t.Name)
		}
	}
	return experiments.Projection(experiment, others...)
}

// projection is a projection whose store this process has, to feed or only to read it.
type projection struct {
	shape int
	store rebuild.Store
	// runner is the configuration of its runners, without version and sink.
	runner runner.Config
	// optional is set if the process is ready without it.
	optional bool
}

// subscriber reports whether it is a subscriber's, which must not be built again.
func (x *projection) subscriber() bool {
	_, is := x.store.(subscribe.Versions)
	return is
}

// StoreConfig returns the settings of the database with the read models.
func StoreConfig(c *config.Settings, log *slog.Logger) postgres.Config {
	return postgres.Config{URL: c.Postgres.URL, Prefix: c.General.Prefix, Logger: log}
}

// openStore connects to PostgreSQL and migrates its tables, also those with the progress of subscribers and of the indexes in
// Elasticsearch. Several processes can do that at the same time.
func (p *process) openStore(ctx context.Context) error {
	if err := p.openSearch(); err != nil {
		return err
	}
	db, sql, mirrors := StoreConfig(p.cfg, p.log), sqlProjections(p.program, p.cfg.General.Prefix), indexes(p.program, p.index)
	models := postgres.Models(slices.Concat(sql, mirrors)...)
	for _, s := range p.program.Subscribers {
		models = append(models, s.Projection.Model)
	}
	if err := postgres.Migrate(ctx, db, models...); err != nil {
		return err
	}
	store, err := postgres.Open(ctx, db)
	if err != nil {
		return err
	}
	if err := p.ownDatabase(ctx, store); err != nil {
		store.Close()
		return err
	}
	p.store, p.projections = store, nil // an attempt may have failed half-way
	p.group.OnClose("PostgreSQL connections", func() error { store.Close(); return nil })
	p.group.Go(lifecycle.Last, "checkpoint notifications", store.Run)
	for _, x := range sql {
		if _, err := p.addProjection(x); err != nil {
			return err
		}
	}
	for _, s := range p.program.Subscribers {
		x, err := p.addProjection(s.Projection)
		if err != nil {
			return err
		}
		x.store = subscribe.NewVersions(x.store.(*postgres.Versions), s.Spec)
		x.runner.Once, x.runner.FromEnd, x.runner.BatchRecords = true, !s.FromStart, subscribe.BatchRecords
	}
	for _, m := range mirrors {
		x, err := p.addProjection(m)
		if err != nil {
			return err
		}
		if x.store, err = elasticsearch.NewVersions(store, m.Model.(elasticsearch.Index), p.log); err != nil {
			return err
		}
		x.optional = true
	}
	return nil
}

// addProjection adds a projection whose tables exist. The caller may change it before the next one is added.
func (p *process) addProjection(x postgres.Projection) (*projection, error) {
	versions, err := p.store.Versions(x.Model)
	if err != nil {
		return nil, err
	}
	c, err := x.Config(p.runnerConfig())
	if err != nil {
		return nil, err
	}
	p.projections = append(p.projections, projection{shape: x.Model.Shape(), store: versions, runner: c})
	return &p.projections[len(p.projections)-1], nil
}

// startProjections starts the role project, which feeds all read models.
func (p *process) startProjections(context.Context) error {
	for i := range p.projections {
		x := &p.projections[i]
		d, err := rebuild.New(rebuild.Config{Runner: x.runner, Shape: x.shape, Store: x.store, Admin: p.admin})
		if err != nil {
			return err
		}
		p.drivers = append(p.drivers, d)
		p.metrics.watch(d)
		p.group.Go(lifecycle.Checkpoint, "projection "+d.Name(), d.Run)
		if !x.optional {
			p.ops.Register(config.RoleProject+"/"+d.Name(), d.Ready)
		}
	}
	p.group.Task(lifecycle.Intake, "removed read models", p.withdrawRemoved)
	return nil
}

// runnerConfig returns the configuration that all projections share. If a slow store does not finish a batch before a
// process must stop, the batch is abandoned, and applied by the partition's next owner.
func (p *process) runnerConfig() runner.Config {
	return runner.Config{Prefix: p.cfg.General.Prefix, Client: p.kafka, Aggregates: p.program.ByName(), Logger: p.log,
		SessionTimeout: p.cfg.Processor.SessionTimeout, RevokeTimeout: lifecycle.DefaultStopTimeout * 4 / 5, OnBatch: p.metrics.onBatch, Tracer: p.tracer}
}

// openReactors creates the reactors. They run only in the role react, but their parked events are in Kafka, where the
// role api can access them, too.
func (p *process) openReactors(context.Context) error {
	base := reactor.Config{Prefix: p.cfg.General.Prefix, Client: p.kafka, Instance: p.cfg.Processor.Instance,
		Aggregates: p.program.ByName(), From: reactor.From(p.cfg.Roles.From), SessionTimeout: p.cfg.Processor.SessionTimeout,
		Sign: p.signer(reactor.ServiceName).Sign, Logger: p.log}
	for _, x := range p.program.Reactors {
		c := x.Configure(base)
		if p.dev && c.First == reactor.Refuse {
			c.First = reactor.Start
		}
		c.OnParked = func(n int) { p.metrics.onParked(c.Name, n) }
		r, err := reactor.New(c)
		if err != nil {
			return err
		}
		p.reactors = append(p.reactors, r)
	}
	return nil
}

// startReactors starts the role react.
func (p *process) startReactors(context.Context) error {
	for _, r := range p.reactors {
		p.group.Go(lifecycle.Drain, "reactor "+r.Name(), r.Run)
		p.metrics.watchReactor(r)
		p.ops.Register(config.RoleReact+"/"+r.Name(), r.Ready)
	}
	return nil
}
