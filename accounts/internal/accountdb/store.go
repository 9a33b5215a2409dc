package accountdb

import (
	"cmp"
	"context"
	"embed"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/cqrsflow/cqrsflow/accounts/internal/domain/session"
	"github.com/cqrsflow/cqrsflow/accounts/internal/domain/source"
	"github.com/cqrsflow/cqrsflow/accounts/internal/domain/user"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgmigrate"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgschema"
	sessionv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/accounts/session/v1"
	sourcev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/accounts/source/v1"
	userv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/accounts/user/v1"
)

//go:embed migrations/*.sql
var migrations embed.FS

// Migrate creates or updates the tables, in the schema <prefix>_accounts. If another process is migrating, it waits.
// Errors wrap event.ErrConfig if the URL is invalid, and event.ErrUnavailable if the server cannot be reached.
func Migrate(ctx context.Context, db pgschema.Database, prefix string) error {
	names := pgschema.Names{Prefix: prefix}
	return pgmigrate.Schema{Names: names, Name: names.Accounts(), For: "the accounts", Files: migrations}.Up(ctx, db)
}

// Store has the tables. It is safe for concurrent use.
type Store struct {
	Users    Table[*userv1.UserState]
	Sessions Table[*sessionv1.SessionState]
	// Sources are network addresses, and Unknown e-mail addresses without an account. Both have IDs from which the
	// address cannot be read.
	Sources Table[*sourcev1.SourceState]
	Unknown Table[*userv1.UserState]

	pool  pgschema.DB
	clock func() time.Time
}

// transactionSettings begin every transaction that writes. It is on disk when it returns, also where the server's
// default is another, because there is no log to repeat it from. It waits at most a second for a row that another one
// has locked.
const transactionSettings = `SELECT set_config('synchronous_commit', 'on', true), set_config('lock_timeout', '1s', true), set_config('idle_in_transaction_session_timeout', '10s', true)`

// pingTimeout is how long an idle connection may take to prove that it still works, and connecting how long a new one
// may take to open, unless the URL sets connect_timeout.
const pingTimeout, connectTimeout = time.Second, 5 * time.Second

// PoolConfig returns the configuration of the pool that New takes. Errors wrap event.ErrConfig.
func PoolConfig(db pgschema.Database) (*pgxpool.Config, error) {
	cfg, err := db.Config()
	if err != nil {
		return nil, err
	}

	cfg.PingTimeout = pingTimeout
	cfg.ConnConfig.ConnectTimeout = cmp.Or(cfg.ConnConfig.ConnectTimeout, connectTimeout)
	cfg.ConnConfig.RuntimeParams["application_name"] = "cqrsflow-accounts"
	return cfg, nil
}

// New returns a store that uses the pool, on a database that Migrate was called on. A clock replaces that of the
// database, for tests; it is otherwise nil.
func New(pool *pgxpool.Pool, prefix string, clock func() time.Time) *Store {
	s := &Store{pool: pgschema.DB{Pool: pool, Names: pgschema.Names{Prefix: prefix}}, clock: clock}
	s.Users = Table[*userv1.UserState]{s, "users", user.Aggregate}
	s.Unknown = Table[*userv1.UserState]{s, "unknown", user.Aggregate}
	s.Sessions = Table[*sessionv1.SessionState]{s, "sessions", session.Aggregate}
	s.Sources = Table[*sourcev1.SourceState]{s, "sources", source.Aggregate}
	return s
}

// exec runs a statement that writes, in a transaction of its own, and returns the number of rows.
func (s *Store) exec(ctx context.Context, statement string, args ...any) (rows int64, err error) {
	var b pgx.Batch
	b.Queue(transactionSettings)
	b.Queue(s.pool.SQL(statement), args...).Exec(func(tag pgconn.CommandTag) error {
		rows = tag.RowsAffected()
		return nil
	})
	err = s.pool.SendBatch(ctx, &b).Close()
	return rows, err
}

// decisionTime returns the time of a decision: now, but never before the last one on the same row.
func (s *Store) decisionTime(now, last time.Time) time.Time {
	if s.clock != nil {
		now = s.clock()
	}
	if now.Before(last) {
		return last
	}

	return now.UTC()
}
