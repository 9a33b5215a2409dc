package pg

import (
	"context"
	"errors"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"
)

// ServerID identifies one run of one PostgreSQL server.
type ServerID string

// The reasons why a connection is rejected.
var (
	errStandby  = errors.New("the server is a standby, but cqrsflow needs the primary")
	errReadOnly = errors.New("the server is read-only, but cqrsflow needs the primary")
)

// RequirePrimary makes a configuration reject a standby, whose data may be out of date. If the configuration has
// several hosts, pgx then tries the next host. In that case a read-only server is rejected too, because it is probably
// a former primary. A single read-only server, such as one with a full disk, can at least serve queries.
//
// accept, if it is not nil, is called for each connection to a primary, and can reject the connection.
func RequirePrimary(cfg *pgconn.Config, accept func(*pgconn.PgConn, ServerID) error) {
	// pgx also uses fallbacks to try the same server without TLS.
	isOtherServer := func(other *pgconn.FallbackConfig) bool { return other.Host != cfg.Host || other.Port != cfg.Port }
	hasSeveralHosts := slices.ContainsFunc(cfg.Fallbacks, isOtherServer)

	validate := cfg.ValidateConnect
	cfg.ValidateConnect = func(ctx context.Context, conn *pgconn.PgConn) error {
		if validate != nil {
			if err := validate(ctx, conn); err != nil {
				return err
			}
		}

		const sql = `SELECT pg_is_in_recovery(), current_setting('transaction_read_only'),
			extract(epoch FROM pg_postmaster_start_time())`
		results, err := conn.Exec(ctx, sql).ReadAll()
		if err != nil {
			return err
		}

		row := results[0].Rows[0]
		switch {
		case string(row[0]) == "t":
			return errStandby
		case string(row[1]) == "on" && hasSeveralHosts:
			return errReadOnly
		case accept == nil:
			return nil
		}

		return accept(conn, ServerID(row[2]))
	}
}
