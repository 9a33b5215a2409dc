package accountdb

import (
	"cmp"
	"context"
	"embed"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/domain/session"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/domain/source"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/domain/user"
	sessionv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/session/v1"
	sourcev1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/source/v1"
	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

//go:embed migrations/*.sql
var migrations embed.FS

// Migrate creates or updates the tables, in the schema <prefix>_accounts. If another process is migrating, it waits.
// Errors wrap event.ErrConfig if the URL is invalid, and event.ErrUnavailable if the server cannot be reached.
func Migrate(ctx context.Context, db pg.Database, prefix string) error {
	names := pg.Names{Prefix: prefix}
	return pg.Schema{
		Names:   names,
		Name:    names.Accounts(),
		Purpose: "the accounts",
		Files:   migrations,
	}.Up(ctx, db)
}

// Store gives access to the tables of the accounts. It is safe for concurrent use.
type Store struct {
	Users    Table[*userv1.UserState]
	Sessions Table[*sessionv1.SessionState]
	// Sources counts the login attempts from each network address. Unknown counts the login attempts for each e-mail
	// address that has no account. In both tables, the address cannot be recovered from the row's ID.
	Sources Table[*sourcev1.SourceState]
	Unknown Table[*userv1.UserState]

	pool pg.DB
	// selectAccess is selectAccessSQL with the name of the schema.
	selectAccess string
	// clock replaces the database's clock in tests. It is nil otherwise.
	clock func() time.Time
}

// transactionSettings runs at the start of every transaction that writes. It makes the commit durable even if the
// server's default is asynchronous, because there is no log from which a lost change could be replayed. It also limits
// the wait for a locked row to one second.
const transactionSettings = `SELECT set_config('synchronous_commit', 'on', true),
	set_config('lock_timeout', '1s', true),
	set_config('idle_in_transaction_session_timeout', '10s', true)`

const (
	// pingTimeout limits the check of whether an idle connection still works.
	pingTimeout = time.Second
	// connectTimeout limits the time to open a connection, unless the URL sets connect_timeout.
	connectTimeout = 5 * time.Second
)

// PoolConfig returns the configuration of the pool that New takes. Errors wrap event.ErrConfig.
func PoolConfig(db pg.Database) (*pgxpool.Config, error) {
	cfg, err := db.Config()
	if err != nil {
		return nil, err
	}

	cfg.PingTimeout = pingTimeout
	cfg.ConnConfig.ConnectTimeout = cmp.Or(cfg.ConnConfig.ConnectTimeout, connectTimeout)
	cfg.ConnConfig.RuntimeParams["application_name"] = "cqrsflow-accounts"
	return cfg, nil
}

// New returns a Store that uses the pool. Migrate must have been called on the database. The clock argument is nil
// except in tests, where it replaces the database's clock.
func New(pool *pgxpool.Pool, prefix string, clock func() time.Time) *Store {
	s := &Store{pool: pg.DB{Pool: pool, Names: pg.Names{Prefix: prefix}}, clock: clock}
	s.selectAccess = s.pool.SQL(selectAccessSQL)
	s.Users = Table[*userv1.UserState]{s, "users", user.Aggregate}
	s.Unknown = Table[*userv1.UserState]{s, "unknown", user.Aggregate}
	s.Sessions = Table[*sessionv1.SessionState]{s, "sessions", session.Aggregate}
	s.Sources = Table[*sourcev1.SourceState]{s, "sources", source.Aggregate}
	return s
}

// exec runs a writing statement in a separate transaction, and returns the number of affected rows.
func (s *Store) exec(ctx context.Context, statement string, args ...any) (rows int64, err error) {
	var batch pgx.Batch
	batch.Queue(transactionSettings)
	batch.Queue(s.pool.SQL(statement), args...).Exec(func(tag pgconn.CommandTag) error {
		rows = tag.RowsAffected()
		return nil
	})
	err = s.pool.SendBatch(ctx, &batch).Close()
	return rows, err
}

// decisionTime returns the time of a decision: the current time, but never earlier than previous, the time of the
// previous decision on the same row.
func (s *Store) decisionTime(now, previous time.Time) time.Time {
	if s.clock != nil {
		now = s.clock()
	}
	if now.Before(previous) {
		return previous
	}

	return now.UTC()
}
