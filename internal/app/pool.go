package app

import (
	"context"
	"fmt"
	"sync"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// Pool returns the PostgreSQL pool for the application's code. It waits until the App has started. The first call
// creates the pool. It is separate from the store's pool, so that code that holds connections cannot stop queries or
// projections.
func (a *App) Pool(ctx context.Context) (*pgxpool.Pool, error) {
	stages, err := a.await(ctx)
	if err != nil {
		return nil, err
	}

	return stages.customPool()
}

// lazyCustomPool returns a function that calls openCustomPool once.
func lazyCustomPool(host *process.Host) func() (*pgxpool.Pool, error) {
	return sync.OnceValues(func() (*pgxpool.Pool, error) { return openCustomPool(host) })
}

// openCustomPool creates the pool that App.Pool returns. The pool connects when it is first used.
func openCustomPool(host *process.Host) (*pgxpool.Pool, error) {
	if err := host.Settings.RequireKeys("App.Pool", "postgres.url"); err != nil {
		return nil, err
	}

	cfg, err := host.Settings.Postgres.Database().Config()
	if err != nil {
		return nil, err
	}

	pg.ReleaseIdle(cfg)
	pool, err := pgxpool.NewWithConfig(context.Background(), cfg)
	if err != nil {
		return nil, fmt.Errorf("%w: PostgreSQL pool: %w", event.ErrConfig, err)
	}

	host.Group.Defer("the application's PostgreSQL connections", pool.Close)
	return pool, nil
}
