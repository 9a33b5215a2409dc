package pg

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
// another session of the server, so nothing may be left in a session: no prepared statements, settings, locks or
// LISTEN.
func Pooled(conn *pgx.Conn) bool {
	pooled, _ := conn.PgConn().CustomData()[pooledKey].(bool)
	return pooled
}

// pooledKey is the key under which a connection's custom data records the result of Pooled.
const pooledKey = "cqrsflow.pooled"

// descriptionCacheSize is the number of statement descriptions that a connection caches. It is pgx's default.
const descriptionCacheSize = 512

// adaptToPooler makes the connections of a configuration work through a pooler, if there is one. It detects the pooler
// before the first connection, because pgx cannot change the mode of an open connection. If the application has turned
// prepared statements off, a pooler is assumed.
func adaptToPooler(cfg *pgxpool.Config) {
	var isPooled atomic.Pointer[bool] // nil until the first connection has found out
	if cfg.ConnConfig.DefaultQueryExecMode != pgx.QueryExecModeCacheStatement {
		isPooled.Store(new(true))
	}

	before := cfg.BeforeConnect
	after := cfg.AfterConnect
	cfg.BeforeConnect = func(ctx context.Context, c *pgx.ConnConfig) error {
		if before != nil {
			if err := before(ctx, c); err != nil {
				return err
			}
		}

		if isPooled.Load() == nil {
			pooled, err := behindPooler(ctx, &c.Config)
			if err != nil {
				return err
			}

			isPooled.Store(&pooled)
		}

		if *isPooled.Load() {
			c.DefaultQueryExecMode = pgx.QueryExecModeCacheDescribe
			c.DescriptionCacheCapacity = cmp.Or(c.DescriptionCacheCapacity, descriptionCacheSize)
		}

		return nil
	}
	cfg.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
		conn.PgConn().CustomData()[pooledKey] = *isPooled.Load()
		if after != nil {
			return after(ctx, conn)
		}

		return nil
	}
}

// behindPooler reports whether connections go through a pooler. It compares the server's process ID with the ID that
// was reported at login. A pooler reports an invented ID, because it has to route the requests that cancel a statement.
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

// minLockPollDelay and maxLockPollDelay bound the pause between two attempts to take a lock.
const (
	minLockPollDelay = 5 * time.Millisecond
	maxLockPollDelay = 250 * time.Millisecond
)

// WithLock calls f while it holds the advisory lock with the given name, which excludes other processes. The lock
// belongs to the transaction that f receives. That transaction is rolled back afterwards, so f must make its changes on
// other connections. Errors wrap event.ErrUnavailable if the server cannot be reached.
func WithLock(ctx context.Context, cfg *pgxpool.Config, name string, f func(lock pgx.Tx) error) error {
	conn, err := Connect(ctx, cfg)
	if err != nil {
		return Unreachable(cfg, err)
	}
	defer func() { _ = conn.Close(context.WithoutCancel(ctx)) }()

	// Poll for the lock. Waiting in the server would occupy one of a pooler's connections for each process, and the
	// process that holds the lock might get no second connection.
	for attempt := 0; ; attempt++ {
		locked, err := tryWithLock(ctx, conn, name, f)
		if locked {
			return err
		}
		if err != nil {
			return fmt.Errorf("wait for another process to finish with %s: %w", name, err)
		}

		if err := backoff.Wait(ctx, minLockPollDelay, maxLockPollDelay, attempt); err != nil {
			return fmt.Errorf("wait for another process to finish with %s: %w", name, err)
		}
	}
}

// tryWithLock calls f if the lock is free. If locked is true, err is the result of f.
func tryWithLock(ctx context.Context, conn *pgx.Conn, name string, f func(lock pgx.Tx) error) (locked bool, err error) {
	tx, err := conn.BeginTx(ctx, pgx.TxOptions{
		BeginQuery: "BEGIN ISOLATION LEVEL READ COMMITTED; " + LiftTimeouts,
	})
	if err != nil {
		return false, err
	}
	defer func() { _ = tx.Rollback(ctx) }() // if this fails, closing the connection ends the transaction

	// Use the simple protocol. The extended protocol would leave a PostgreSQL snapshot open, and a CREATE INDEX
	// CONCURRENTLY in f would wait for that snapshot.
	err = tx.QueryRow(ctx, "SELECT pg_try_advisory_xact_lock(hashtextextended($1, 0))",
		pgx.QueryExecModeSimpleProtocol, name).Scan(&locked)
	if !locked {
		return false, err
	}

	return true, f(tx)
}
