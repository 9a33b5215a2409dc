package pgschema

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/cqrsflow/cqrsflow/event"
)

// Database is how to connect to PostgreSQL.
type Database struct {
	// URL is in libpq's format. Its parameter pool_max_conns, 16 by default, limits the connections of a pool.
	URL string
	// Own is a program's own configuration, which replaces the URL.
	Own *pgxpool.Config
}

// Config returns a configuration that the caller may change. Errors wrap event.ErrConfig.
func (d Database) Config() (*pgxpool.Config, error) {
	if d.Own != nil {
		return d.Own.Copy(), nil
	}
	cfg, err := pgxpool.ParseConfig(d.URL)
	if err != nil { // pgx redacts the password
		return nil, fmt.Errorf("%w: the URL of PostgreSQL (CQRSFLOW_POSTGRES_URL): %w", event.ErrConfig, err)
	}
	if !strings.Contains(d.URL, "pool_max_conns=") {
		cfg.MaxConns = 16
	}
	return cfg, nil
}

// Connect opens a connection outside any pool, but with the pool's hooks: a program may get its password in BeforeConnect, or set
// its role in AfterConnect.
func Connect(ctx context.Context, pool *pgxpool.Config) (*pgx.Conn, error) {
	cfg := pool.ConnConfig.Copy()
	if pool.BeforeConnect != nil {
		if err := pool.BeforeConnect(ctx, cfg); err != nil {
			return nil, err
		}
	}
	conn, err := pgx.ConnectConfig(ctx, cfg)
	if err == nil && pool.AfterConnect != nil {
		if err = pool.AfterConnect(ctx, conn); err != nil {
			_ = conn.Close(ctx)
			return nil, err
		}
	}
	return conn, err
}

// Unreachable returns the error for a failed connection. It names the server, and wraps event.ErrUnavailable.
func Unreachable(pool *pgxpool.Config, err error) error {
	c := pool.ConnConfig
	return fmt.Errorf("%w: PostgreSQL at %s:%d, database %s (CQRSFLOW_POSTGRES_URL): %w", event.ErrUnavailable, c.Host, c.Port, c.Database, err)
}
