package app

import (
	"context"
	"fmt"
	"slices"
	"sync"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	producerserver "github.com/cqrsflow/cqrsflow/producer/server"
	queryserver "github.com/cqrsflow/cqrsflow/query/server"
)

// databaseOf returns a function that returns the database of the read models. It fails if store is nil.
func databaseOf(env *process.Env, store *consumerserver.Store) func() (pg.DB, error) {
	return func() (pg.DB, error) {
		if store == nil {
			return pg.DB{}, fmt.Errorf("%w: queries need the role api or project in this process: see %s",
				event.ErrConfig, env.Settings.Name("roles"))
		}

		return store.Pool(), nil
	}
}

// lazyQueries returns a function that creates the query service at its first call. A process without the role "api"
// needs the service only if the application runs queries from Go.
func (a *App) lazyQueries(
	ctx context.Context,
	env *process.Env,
	database func() (pg.DB, error),
	features *features,
	searcher reads.Searcher,
	publisher producerserver.PublisherFunc,
) func() (*queryserver.Service, error) {
	return sync.OnceValues(func() (*queryserver.Service, error) {
		pool, err := database()
		if err != nil {
			return nil, err
		}

		cfg := a.queryConfig(env.Guard, pool, features.vault)
		cfg.Models = slices.Concat(features.models, cfg.Models)
		cfg.Searcher = searcher
		if env.Has(config.RoleAPI) {
			started, err := publisher(ctx) // In this role, it is running already.
			if err != nil {
				return nil, err
			}

			cfg.Partitions = started.Partitions
			cfg.HasLogin = true
		}

		return queryserver.New(env.Group, cfg)
	})
}

// queryConfig returns the configuration of the query service, without the additions of features and of the role "api".
func (a *App) queryConfig(guard *access.Guard, pool pg.DB, cipher personal.Cipher) queryserver.Config {
	return queryserver.Config{
		Aggregates: a.program.Open(),
		Lists:      a.program.Lists,
		Tables:     a.program.Tables,
		Models:     a.program.Models(),
		Indexes:    a.program.IndexModels(),
		Queries:    a.program.Queries,
		Pool:       pool,
		Direct:     a.settings.Postgres.Direct(),
		Cipher:     cipher,
		Guard:      guard,
		Logger:     a.options.Logger,
	}
}

// Reads returns the service that runs queries from Go, and the context for those queries. That context always has a
// principal. Reads waits until the App has started.
func (a *App) Reads(ctx context.Context) (*queryserver.Service, context.Context, error) {
	stages, ctx, err := a.beginRead(ctx)
	if err != nil {
		return nil, ctx, err
	}

	service, err := stages.queries()
	return service, ctx, err
}

// beginRead checks the caller of a read, and waits until the App has started.
func (a *App) beginRead(ctx context.Context) (*stages, context.Context, error) {
	ctx, err := a.withCaller(ctx)
	if err != nil {
		return nil, ctx, err
	}

	stages, err := a.await(ctx)
	if err != nil {
		return nil, ctx, err
	}

	if !a.program.Tenants && principal.Tenant(ctx) != "" {
		return nil, ctx, errNoTenants
	}

	return stages, ctx, nil
}

// Tenants returns the tenants that have rows in the list of an aggregate type. The principal in ctx must be a service
// that may choose its tenant, and may read all rows.
func (a *App) Tenants(ctx context.Context, aggregate string) (_ []string, err error) {
	stages, ctx, err := a.beginRead(ctx)
	if err != nil {
		return nil, err
	}

	service, err := stages.queries()
	if err != nil {
		return nil, err
	}

	lists := a.program.Lists
	i := slices.IndexFunc(lists, func(list *listing.List) bool { return list.Type.Name == aggregate })
	if i < 0 {
		return nil, fmt.Errorf("%w: the aggregate type %s has no list: add cqrsflow.List", event.ErrConfig, aggregate)
	}

	caller := principal.FromContext(ctx)
	if !caller.MayChooseTenant() || !stages.guard.Scope(caller, access.Read.Action(lists[i].Type)).IsAll() {
		return nil, &access.DeniedError{Detail: "You may not see this."}
	}

	pool, err := stages.database()
	if err != nil {
		return nil, err
	}

	states := readstore.NewStates(pool, lists[i])
	ctx, read, err := service.BeginRead(ctx, reads.Request{}, states.Model())
	if err != nil {
		return nil, err
	}
	defer read.End(&err)

	return states.Tenants(ctx)
}
