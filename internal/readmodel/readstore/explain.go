package readstore

import (
	"context"
	"crypto/tls"
	"errors"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/readoptions"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// Explain converts an error of PostgreSQL, or about an event of a newer release, into a *readoptions.Failure, which
// tells the caller of a query what has failed. It returns any other error unchanged, as well as a cancellation and an
// error that is already explained.
func Explain(err error) error {
	if err == nil || isExplained(err) || errors.Is(err, context.Canceled) {
		return err
	}

	detail, category := diagnose(err)
	if category == nil {
		return err
	}

	return &readoptions.Failure{Category: category, Detail: detail, Cause: err}
}

// Reason returns a sentence for callers that says why a server could not be used. It is for responses whose status
// does not depend on the cause, because the request may have changed something.
func Reason(err error) string {
	if failure, ok := errors.AsType[*readoptions.Failure](Explain(err)); ok {
		return failure.Detail
	}
	if unusable, ok := errors.AsType[IndexError](err); ok {
		return unusable.Error()
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return "A required server did not respond in time."
	}

	return "A server, or data that the request needs, is unavailable."
}

func isExplained(err error) bool {
	_, ok := errors.AsType[*readoptions.Failure](err)
	return ok
}

// diagnose returns a nil category if it does not know the cause. The SQLSTATEs are from appendix A of PostgreSQL's
// documentation.
func diagnose(err error) (detail string, category error) {
	if unreadable, ok := errors.AsType[*EventError](err); ok && unreadable.IsTooNew() {
		return "The request needs an event of a newer release than this server.", wire.ErrReleaseMismatch
	}

	code := pg.SQLState(err)
	switch code {
	case "57014": // query_canceled: only the message tells pg_cancel_backend from statement_timeout
		if strings.Contains(err.Error(), "due to user request") {
			return "An administrator of the database has canceled a statement.", event.ErrUnavailable
		}

		return "A statement has exceeded the time limit of the database.", readoptions.ErrTimeout
	case "25P03", "25P04": // idle_in_transaction_session_timeout, transaction_timeout
		return "A transaction has exceeded the time limit of the database.", readoptions.ErrTimeout
	case "55P03", "40001", "40P01": // lock_not_available, serialization_failure, deadlock_detected
		return "Another transaction of the database has locked or changed the data.", event.ErrUnavailable
	case "53100": // disk_full
		return "The database has run out of disk space.", event.ErrUnavailable
	case "53200": // out_of_memory
		return "The database has run out of memory.", event.ErrUnavailable
	case "53300": // too_many_connections
		return "The database has too many connections.", event.ErrUnavailable
	case "53400": // configuration_limit_exceeded, which a query gets for temp_file_limit
		return "The query needs more temporary space than the database allows.", event.ErrInvalid
	case "25006": // read_only_sql_transaction
		return "The database is read-only.", event.ErrUnavailable
	case "28000", "28P01", "42501": // invalid_authorization_specification, invalid_password, insufficient_privilege
		return "The database denies this application access.", event.ErrConfig
	case "3D000": // invalid_catalog_name
		return "The database does not exist.", event.ErrUnavailable
	case "57P01", "57P02", "57P03": // admin_shutdown, crash_shutdown, cannot_connect_now
		return "The database has closed the connection, or is restarting.", event.ErrUnavailable
	}

	_, isConnectError := errors.AsType[*pgconn.ConnectError](err)
	_, isUntrusted := errors.AsType[*tls.CertificateVerificationError](err)
	switch {
	case errors.Is(err, errNoConnection):
		return "No connection to the database became available in time.", event.ErrUnavailable
	case isConnectError && isUntrusted:
		return "No secure connection to the database can be established.", event.ErrConfig
	case isConnectError:
		return "The database cannot be reached.", event.ErrUnavailable
	case (IsUndefined(err) || pg.IsMissing(code)) && errors.Is(err, event.ErrUnavailable):
		return "A table or a column is missing, as while a read model is being rebuilt.", event.ErrUnavailable
	default:
		return "", nil
	}
}
