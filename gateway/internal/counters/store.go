package counters

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/gateway/internal/limit"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

const (
	// defaultTimeout is the default of Config.Timeout.
	defaultTimeout = 500 * time.Millisecond
	// maxConnections is small, because the statements are short, and all processes share the server's connections.
	maxConnections = 4
)

// Config configures a Store.
type Config struct {
	Database pg.Database
	Names    pg.Names
	// Secret is the key of the HMAC that replaces addresses and user IDs in the table. A plain hash could be reversed
	// by trying all addresses. Gateways share their counters only if they have the same secret.
	Secret []byte
	// Timeout is the longest time that a request waits for PostgreSQL. Default 500 ms.
	Timeout time.Duration
	// OnFallback is called whenever Take cannot count. It must not block. Required.
	OnFallback func()
	// Logger is required.
	Logger *slog.Logger
}

// Store contains the counters of all shared limits. It is safe for concurrent use.
type Store struct {
	cfg     Config
	db      pg.DB
	breaker breaker
}

// Open returns a Store, which connects when it is first used. Errors wrap event.ErrConfig.
func Open(ctx context.Context, cfg Config) (*Store, error) {
	poolConfig, err := cfg.Database.Config()
	if err != nil {
		return nil, err
	}

	poolConfig.MaxConns = min(poolConfig.MaxConns, maxConnections)
	poolConfig.MinConns = min(poolConfig.MinConns, maxConnections)
	poolConfig.ConnConfig.RuntimeParams["application_name"] = "cqrsflow-limits"
	pg.ReleaseIdle(poolConfig)
	pool, err := pgxpool.NewWithConfig(ctx, poolConfig)
	if err != nil {
		return nil, fmt.Errorf("%w: PostgreSQL pool: %w", event.ErrConfig, err)
	}

	cfg.Timeout = cmp.Or(cfg.Timeout, defaultTimeout)
	return &Store{cfg: cfg, db: pg.DB{Pool: pool, Names: cfg.Names}}, nil
}

// Close closes the connections.
func (s *Store) Close() { s.db.Close() }

// countSQL adds $2 requests to the key $1. If the key has no window or an expired one, it begins a window of $3
// microseconds. It returns the window's requests and its remaining microseconds. The lock on the row serializes
// concurrent statements, so each of them sees a different count.
const countSQL = `INSERT INTO {limits}.counters AS c (key, requests, expires_at)
	VALUES ($1, $2, now() + $3::bigint * interval '1 microsecond')
	ON CONFLICT (key) DO UPDATE SET
		requests = CASE WHEN c.expires_at > now() THEN c.requests ELSE 0 END + excluded.requests,
		expires_at = CASE WHEN c.expires_at > now() THEN c.expires_at ELSE excluded.expires_at END
	RETURNING requests, (extract(epoch FROM expires_at - clock_timestamp()) * 1000000)::bigint`

// Take is like limit.Limiter.Take, but counts the requests of all gateways. ok is false if PostgreSQL is unavailable or
// slow. Take runs at most one statement, and returns within Config.Timeout, even if ctx ends earlier.
func (s *Store) Take(ctx context.Context, key string, l limit.Limit, n int) (_ limit.Decision, ok bool) {
	if !s.breaker.allow(time.Now()) {
		s.cfg.OnFallback()
		return limit.Decision{}, false
	}

	// If the request's context could cancel the statement, a client could cause a fallback by disconnecting.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.cfg.Timeout)
	defer cancel()

	var requests, microsLeft int64
	err := s.db.QueryRow(ctx, countSQL, s.pseudonym(key), n, l.Window.Microseconds()).Scan(&requests, &microsLeft)
	if err != nil {
		if s.breaker.open(time.Now()) {
			s.cfg.Logger.Warn("shared rate limits fall back to each gateway's local limit; run `cqrsflow doctor`",
				"error", err)
		}

		s.cfg.OnFallback()
		return limit.Decision{}, false
	}

	if s.breaker.close() {
		s.cfg.Logger.Info("shared rate limits are counted in PostgreSQL again")
	}

	earlierRequests := requests - int64(n)
	return limit.Decision{
		Allowed:   earlierRequests < int64(l.Requests),
		Limit:     l.Requests,
		Remaining: int(max(0, int64(l.Requests)-requests)),
		Reset:     time.Duration(max(0, microsLeft)) * time.Microsecond,
	}, true
}

// pseudonym returns the value that stands for a key in the table.
func (s *Store) pseudonym(key string) []byte {
	mac := hmac.New(sha256.New, s.cfg.Secret)
	mac.Write([]byte(key))
	return mac.Sum(nil)
}
