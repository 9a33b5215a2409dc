package pgschema

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

// Pooled reports whether a connection may go through a pooler, such as PgBouncer. Each transaction may then run in
// another session of the server, so nothing may be left in a session: no prepared statements, settings, locks or LISTEN
// (ADR 39).
func Pooled(conn *pgx.Conn) bool {
	pooled, _ := conn.PgConn().CustomData()[pooledKey].(bool)
	return pooled
}

const pooledKey = "cqrsflow.pooled"

// descriptionCacheSize is how many statements a connection remembers, as by pgx's default.
const descriptionCacheSize = 512

// adaptToPooler makes all connections of a configuration fit what is at the other end. It finds that out before the
// first one, because pgx cannot change the mode of an open connection. A program that has turned prepared statements
// off is taken to know better.
func adaptToPooler(cfg *pgxpool.Config) {
	var known atomic.Pointer[bool]
	if cfg.ConnConfig.DefaultQueryExecMode != pgx.QueryExecModeCacheStatement {
		known.Store(new(true))
	}

	before := cfg.BeforeConnect
	after := cfg.AfterConnect
	cfg.BeforeConnect = func(ctx context.Context, c *pgx.ConnConfig) error {
		if before != nil {
			if err := before(ctx, c); err != nil {
				return err
			}
		}

		if known.Load() == nil {
			pooled, err := behindPooler(ctx, &c.Config)
			if err != nil {
				return err
			}

			known.Store(&pooled)
		}

		if *known.Load() {
			c.DefaultQueryExecMode = pgx.QueryExecModeCacheDescribe
			c.DescriptionCacheCapacity = cmp.Or(c.DescriptionCacheCapacity, descriptionCacheSize)
		}

		return nil
	}
	cfg.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
		conn.PgConn().CustomData()[pooledKey] = *known.Load()
		if after != nil {
			return after(ctx, conn)
		}

		return nil
	}
}

// behindPooler compares the server's process with the one that was named at the login. A pooler makes that one up,
// because it has to route the requests that cancel a statement.
func behindPooler(ctx context.Context, cfg *pgconn.Config) (bool, error) {
	conn, err := pgconn.ConnectConfig(ctx, cfg)
	if err != nil {
		return false, err
	}
	defer func() { _ = conn.Close(ctx) }()
	results, err := conn.Exec(ctx, "SELECT pg_backend_pid()").ReadAll()
	if err != nil {
		return false, err
	}

	return string(results[0].Rows[0][0]) != strconv.FormatUint(uint64(conn.PID()), 10), nil
}

// WithLock runs f while no other process does so with the same name. The lock belongs to the transaction that f
// gets, which is rolled back afterwards; f changes things on other connections. Errors wrap event.ErrUnavailable if the
// server cannot be reached.
func WithLock(ctx context.Context, cfg *pgxpool.Config, name string, f func(lock pgx.Tx) error) error {
	conn, err := Connect(ctx, cfg)
	if err != nil {
		return Unreachable(cfg, err)
	}
	defer func() { _ = conn.Close(context.WithoutCancel(ctx)) }()
	// To wait in the server would take one of a pooler's connections for each process, and the one with the lock might
	// get none.
	for attempt := 0; ; attempt++ {
		ran := false
		tx, err := conn.BeginTx(ctx, pgx.TxOptions{
			BeginQuery: "BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL idle_in_transaction_session_timeout = 0",
		})
		if err == nil {
			// With the extended protocol, a snapshot would be left open, for which CREATE INDEX CONCURRENTLY waits.
			err = tx.QueryRow(ctx, "SELECT pg_try_advisory_xact_lock(hashtextextended($1, 0))",
				pgx.QueryExecModeSimpleProtocol, name).Scan(&ran)
			if ran {
				err = f(tx)
			}

			_ = tx.Rollback(ctx) // otherwise the end of the connection does it
		}

		if ran {
			return err
		}
		if err == nil {
			err = backoff.Wait(ctx, 5*time.Millisecond, 250*time.Millisecond, attempt)
		}
		if err != nil {
			return fmt.Errorf("wait for another process to finish with %s: %w", name, err)
		}
	}
}
