package pg

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/cqrsflow/cqrsflow/event"
)

// Database describes how to connect to PostgreSQL.
type Database struct {
	// URL is in libpq's format. Its parameter pool_max_conns, 16 by default, limits the connections of a pool.
	URL string
	// PoolConfig is a custom configuration. If it is set, URL is ignored.
	PoolConfig *pgxpool.Config
	// Variable is the name of the URL's setting in errors. The default is CQRSFLOW_POSTGRES_URL.
	Variable string
	// Connections, if set, tracks the connections.
	Connections *Connections
}

// variable returns the name of the URL's setting, for error messages.
func (d Database) variable() string { return cmp.Or(d.Variable, "CQRSFLOW_POSTGRES_URL") }

// Config returns a configuration that the caller may change. It accepts only a primary server, and a database in UTF-8.
// Errors wrap event.ErrConfig.
func (d Database) Config() (*pgxpool.Config, error) {
	cfg, err := d.parse()
	if err != nil {
		return nil, err
	}

	cfg.ConnConfig.ConnectTimeout = cmp.Or(cfg.ConnConfig.ConnectTimeout, defaultConnectTimeout)
	if d.Connections != nil {
		d.Connections.track(&cfg.ConnConfig.Config)
	} else {
		RequirePrimary(&cfg.ConnConfig.Config, nil)
	}

	requireUTF8(cfg)
	adaptToPooler(cfg)
	return cfg, nil
}

// parse returns a copy of PoolConfig, or else the configuration that URL describes.
func (d Database) parse() (*pgxpool.Config, error) {
	if d.PoolConfig != nil {
		cfg := d.PoolConfig.Copy()
		if hasStrayPassword(cfg) {
			return nil, fmt.Errorf("%w: the program's configuration of PostgreSQL: %s", event.ErrConfig, malformedURL)
		}

		return cfg, nil
	}

	cfg, err := pgxpool.ParseConfig(d.URL)
	if err != nil {
		return nil, fmt.Errorf("%w: the URL of PostgreSQL (%s): %s", event.ErrConfig, d.variable(), parseFailure(err))
	}
	if hasStrayPassword(cfg) {
		return nil, fmt.Errorf("%w: the URL of PostgreSQL (%s): %s", event.ErrConfig, d.variable(), malformedURL)
	}
	if !strings.Contains(d.URL, "pool_max_conns=") {
		cfg.MaxConns = defaultMaxConns
	}

	hideUnknownParameters(&cfg.ConnConfig.Config, d.URL)
	return cfg, nil
}

// defaultMaxConns is the size of a pool whose URL does not set pool_max_conns.
const defaultMaxConns = 16

// defaultConnectTimeout limits the attempt to connect to one host, unless the URL sets connect_timeout. Without a
// limit, a host that drops packets would block the attempt for minutes.
const defaultConnectTimeout = 5 * time.Second

// malformedURL explains a syntax error without quoting the URL, which may contain a password.
const malformedURL = "it must have the form postgres://user:password@host:5432/database?name=value, " +
	"with a percent-encoded password, such as %40 for @"

// parseFailure describes an error of pgxpool.ParseConfig without quoting the URL. The URL could reveal the password,
// because pgx masks a password only if the URL is well-formed.
func parseFailure(err error) string {
	parseErr, ok := errors.AsType[*pgconn.ParseConfigError](err)
	if !ok {
		return malformedURL
	}

	withoutURL := *parseErr
	withoutURL.ConnString = ""
	reason := strings.TrimPrefix(withoutURL.Error(), "cannot parse ``: ")
	if strings.HasPrefix(reason, "failed to parse as") { // syntax errors quote the text at fault
		return malformedURL
	}

	return reason
}

// hasStrayPassword reports whether the host, the user or the database seems to contain a part of the password. That
// happens if the URL is malformed. Error messages quote these fields, and would reveal the password.
func hasStrayPassword(pool *pgxpool.Config) bool {
	c := pool.ConnConfig
	network, _ := pgconn.NetworkAddress(c.Host, c.Port)
	hostHasAtSign := network == "tcp" && strings.Contains(c.Host, "@")
	return hostHasAtSign || strings.Contains(c.Host+c.User+c.Database, "password=")
}

// Connect opens a connection outside any pool, but with the pool's hooks: an application may get its password in
// BeforeConnect, or set its role in AfterConnect.
func Connect(ctx context.Context, pool *pgxpool.Config) (*pgx.Conn, error) {
	cfg := pool.ConnConfig.Copy()
	if pool.BeforeConnect != nil {
		if err := pool.BeforeConnect(ctx, cfg); err != nil {
			return nil, err
		}
	}

	conn, err := pgx.ConnectConfig(ctx, cfg)
	if err != nil {
		return nil, err
	}

	if pool.AfterConnect != nil {
		if err := pool.AfterConnect(ctx, conn); err != nil {
			_ = conn.Close(ctx)
			return nil, err
		}
	}

	return conn, nil
}

// Connect opens one connection. Errors wrap event.ErrConfig or event.ErrUnavailable.
func (d Database) Connect(ctx context.Context) (*pgx.Conn, error) {
	cfg, err := d.Config()
	if err != nil {
		return nil, err
	}

	conn, err := Connect(ctx, cfg)
	// Report only the server's error, without the connection attempts that preceded it.
	if serverErr, ok := errors.AsType[*pgconn.PgError](err); ok && !IsTransient(serverErr.Code) {
		return nil, fmt.Errorf("%w: PostgreSQL at %s rejects the user %s (%s): %w",
			event.ErrConfig, cfg.ConnConfig.Host, cfg.ConnConfig.User, d.variable(), serverErr)
	}

	if err != nil {
		return nil, d.unreachable(cfg, err)
	}

	return conn, nil
}

// Unreachable returns the error for a failed connection. It names the server, and wraps event.ErrUnavailable. An error
// that wraps event.ErrConfig stays as it is, because waiting would not help.
func Unreachable(pool *pgxpool.Config, err error) error { return Database{}.unreachable(pool, err) }

// unreachable is like the function Unreachable, but names this Database's setting.
func (d Database) unreachable(pool *pgxpool.Config, err error) error {
	if errors.Is(err, event.ErrConfig) {
		return err
	}

	c := pool.ConnConfig
	return fmt.Errorf("%w: PostgreSQL at %s:%d, database %s (%s): %w",
		event.ErrUnavailable, c.Host, c.Port, c.Database, d.variable(), err)
}

// ReleaseIdle makes a pool close idle connections within about a minute, because all processes share the server's
// limited number of connections. By default, pgx keeps them for half an hour. If the URL sets pool_max_conn_idle_time,
// that remains in effect.
func ReleaseIdle(c *pgxpool.Config) {
	const pgxDefault = 30 * time.Minute
	if c.MaxConnIdleTime == pgxDefault {
		// Each health check reverses the order in which idle connections are reused. If checks were more frequent than
		// the idle timeout, the connections would be used in turn, and none would be idle long enough to be closed.
		c.MaxConnIdleTime = 20 * time.Second
		c.HealthCheckPeriod = 30 * time.Second
	}
}
