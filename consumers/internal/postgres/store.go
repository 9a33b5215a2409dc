package postgres

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// Config configures a Store. URL or PoolConfig is required.
type Config struct {
	// URL is the database's URL, in libpq's format. Its parameter pool_max_conns (default 16) limits the number of
	// connections, and therefore the number of batches that are applied concurrently. Its parameter synchronous_commit
	// also applies to batches (see readmodel.Durable).
	URL string
	// PoolConfig is a custom configuration. If it is set, URL is ignored.
	PoolConfig *pgxpool.Config
	// Connections is pg.Database.Connections. It is optional.
	Connections *pg.Connections
	// Prefix begins the names of all schemas; default "cqrsflow". Systems with different prefixes can share a database.
	Prefix string
	// Logger defaults to slog.Default().
	Logger *slog.Logger
}

func (c Config) database() pg.Database {
	return pg.Database{URL: c.URL, PoolConfig: c.PoolConfig, Connections: c.Connections}
}

// Store is a database with read models. It is safe for concurrent use.
type Store struct {
	catalog
	pool        pg.DB
	pooled      bool // whether connections go through a pooler, such as PgBouncer
	cfg         *pgxpool.Config
	notify      *notifier
	groupCommit groupCommit
	log         *slog.Logger
	// migrateMu is held while tables are created or migrated. Without it, concurrent calls would wait for the lock in
	// the server, each with a connection.
	migrateMu sync.Mutex
}

// catalog manages the versions of read models in the database: their schemas, their views, and their rows in the
// engine's tables. It works on the schemas with one prefix, and has no connection of its own.
type catalog struct{ pg.Names }

// setIdleTimeout makes the server end a transaction that stays idle for 20 seconds. Without the timeout, a process that
// hangs in a transaction would block the new owner of its partition.
const setIdleTimeout = "SET LOCAL idle_in_transaction_session_timeout = '20s'"

// Open connects to the database. Errors wrap event.ErrConfig or event.ErrUnavailable. In the latter case, the message
// names the server.
func Open(ctx context.Context, cfg Config) (*Store, error) {
	poolConfig, err := cfg.database().Config()
	if err != nil {
		return nil, err
	}

	pg.ReleaseIdle(poolConfig)
	params := poolConfig.ConnConfig.RuntimeParams
	if params["application_name"] == "" {
		params["application_name"] = "cqrsflow-projections"
	}

	log := cmp.Or(cfg.Logger, slog.Default())
	pool, err := pgxpool.NewWithConfig(ctx, poolConfig)
	if err != nil {
		return nil, fmt.Errorf("%w: PostgreSQL pool: %w", event.ErrConfig, err)
	}

	pooled := false
	err = pool.AcquireFunc(ctx, func(c *pgxpool.Conn) error {
		pooled = pg.Pooled(c.Conn())
		return nil
	})
	if err != nil {
		pool.Close()
		return nil, pg.Unreachable(poolConfig, err)
	}

	names := pg.Names{Prefix: cfg.Prefix}
	s := &Store{
		catalog: catalog{names},
		pool:    pg.DB{Pool: pool, Names: names, Local: setIdleTimeout},
		pooled:  pooled,
		cfg:     poolConfig.Copy(),
		log:     log,
		notify:  newNotifier(poolConfig, log),
	}
	s.groupCommit.store = s
	s.groupCommit.turn = make(chan struct{}, 1)
	return s, nil
}

// ForReading returns a Store that only reads the progress of consumers, through the pool of another Store. It must not
// be closed.
func ForReading(db pg.DB) *Store {
	return &Store{catalog: catalog{db.Names}, pool: db, cfg: db.Pool.Config()}
}

// Run notifies waiting readers of new checkpoints until ctx ends. The sinks work without it, but then readers only
// notice new checkpoints when they poll.
func (s *Store) Run(ctx context.Context) error { return s.notify.run(ctx) }

// Pool returns the pool of connections.
func (s *Store) Pool() pg.DB { return s.pool }

// Close waits for the current transactions to end, and closes the connections.
func (s *Store) Close() { s.pool.Close() }

// quote quotes an identifier.
func quote(name string) string { return pgx.Identifier{name}.Sanitize() }

// Exclusively calls f once no other process of the system is comparing a release, because two replays of one read model
// would end each other. It waits until ctx ends.
func (s *Store) Exclusively(ctx context.Context, f func() error) error {
	return pg.WithLock(ctx, s.cfg, s.Meta()+" comparison", func(pgx.Tx) error { return f() })
}
