package isolation

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/cqrsflow/cqrsflow/internal/base/clock"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// Postgres is the database that a Monitor probes. Its heartbeat is a sequence, which needs no locks and no vacuum.
type Postgres struct {
	// Config is for the connections of probes. It must not be tracked by Connections.
	Config *pgxpool.Config
	// Connections are the other connections of the process.
	Connections *pg.Connections
	// Clock is the clock of the process.
	Clock clock.Clock
	// Store has the heartbeat. It is nil in a process without read models, which gets no requests, and whose consumer
	// groups remove it anyway if it cannot reach Kafka.
	Store *pg.DB
}

var errWrongClock = errors.New("a clock is wrong")

// paddingBytes is the size of a statement and a result that need full packets.
const paddingBytes = 4 << 10

// probe fails unless a primary server accepts a connection, and has about the same time as this process. It needs a new
// connection each time, because only that shows which server the address leads to now. primary is the ID of that
// server, or empty if there was no connection.
func (p Postgres) probe(ctx context.Context) (primary pg.ServerID, err error) {
	cfg := p.Config.Copy()
	cfg.AfterConnect = nil
	cfg.ConnConfig.ConnectTimeout = requestTimeout
	pg.RequirePrimary(&cfg.ConnConfig.Config, func(_ *pgconn.PgConn, server pg.ServerID) error {
		primary = server
		return nil
	})

	// ConnectTimeout applies to each host. This limit also covers the resolution of names, and the application's hooks.
	attempts := 2 + len(cfg.ConnConfig.Fallbacks)
	ctx, cancel := context.WithTimeout(ctx, time.Duration(attempts)*requestTimeout)
	defer cancel()
	conn, err := pg.Connect(ctx, cfg)
	if isRejection(err) {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("PostgreSQL does not respond: %w", err)
	}

	defer func() { _ = conn.Close(ctx) }()

	// A network with a wrong MTU drops only large packets.
	if _, err := conn.PgConn().Exec(ctx, "SELECT '"+strings.Repeat("x", paddingBytes)+"'").ReadAll(); err != nil {
		return "", fmt.Errorf("PostgreSQL does not respond to a large statement: %w", err)
	}

	// The other processes decide which of the two clocks is wrong: they write heartbeats only if theirs agree.
	problem, err := process.CompareClocks(ctx, p.Clock, conn)
	if problem != "" {
		return primary, fmt.Errorf("%w: %s", errWrongClock, problem)
	}

	return primary, err
}

// isRejection reports whether a running server has rejected a new connection, because it has too many or the password
// has changed. The existing connections of the process then still work.
func isRejection(err error) bool {
	code := pg.SQLState(err)
	return strings.HasPrefix(code, "53") || strings.HasPrefix(code, "28")
}

func (p Postgres) writeHeartbeat(ctx context.Context) error {
	if p.Store == nil {
		return nil
	}

	if _, err := p.Store.Exec(ctx, `SELECT nextval($1)`, p.Store.SQL(`{meta}.heartbeat`)); err != nil {
		return fmt.Errorf("advance the heartbeat in PostgreSQL: %w", err)
	}

	return nil
}

func (p Postgres) readHeartbeat(ctx context.Context) (string, error) {
	if p.Store == nil {
		return "", nil
	}

	var value int64
	if err := p.Store.QueryRow(ctx, `SELECT last_value FROM {meta}.heartbeat`).Scan(&value); err != nil {
		return "", fmt.Errorf("read the heartbeat in PostgreSQL: %w", err)
	}

	return fmt.Sprint("postgres:", value), nil
}
