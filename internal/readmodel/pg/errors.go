package pg

import (
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"net"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/puddle/v2"
)

// SQLState returns the SQLSTATE of the server's error (PostgreSQL documentation, appendix A). It is empty if err is
// nil, or is not from the server.
func SQLState(err error) string {
	var serverErr *pgconn.PgError
	if !errors.As(err, &serverErr) {
		return ""
	}

	return serverErr.Code
}

// IsUnreachable reports whether the server could not be reached, or did not accept the connection.
func IsUnreachable(err error) bool {
	var (
		connectErr *pgconn.ConnectError
		network    net.Error
	)
	switch {
	case errors.As(err, &connectErr), errors.Is(err, pgconn.ErrConnClosed):
		return true
	case err == nil, SQLState(err) != "":
		return false
	case errors.As(err, &network), errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF),
		errors.Is(err, net.ErrClosed), errors.Is(err, puddle.ErrClosedPool):
		return true
	case errors.Is(err, driver.ErrBadConn), errors.Is(err, sql.ErrConnDone): // Migrations use database/sql.
		return true
	}

	return pgconn.SafeToRetry(err)
}

// IsTransient reports whether a SQLSTATE indicates a temporary failure: a connection exception (class 08), insufficient
// resources (53), or an operator's intervention, which includes a server that starts up or shuts down (57).
func IsTransient(code string) bool {
	return strings.HasPrefix(code, "08") || strings.HasPrefix(code, "53") || strings.HasPrefix(code, "57")
}

// IsConflict reports whether a transaction failed because of another one, and can be retried immediately:
// serialization_failure and deadlock_detected.
func IsConflict(code string) bool { return code == "40001" || code == "40P01" }

// IsRefused reports whether the server cannot run a statement at present, for a reason other than the statement:
// lock_not_available, read_only_sql_transaction (as during a failover), the timeouts of a transaction, and system
// errors (class 58).
func IsRefused(code string) bool {
	return code == "55P03" || code == "25006" || code == "25P03" || code == "25P04" || strings.HasPrefix(code, "58")
}

// IsMissing reports whether a table, its schema or the database does not exist: undefined_table, invalid_schema_name
// and invalid_catalog_name.
func IsMissing(code string) bool { return code == "42P01" || code == "3F000" || code == "3D000" }
