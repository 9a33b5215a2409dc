// Package outage classifies the errors of the application's code that looks something up. All callers of such code use
// it, so that the same failure of a server has the same result everywhere.
package outage

import (
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"net"
	"net/url"
	"os"
	"slices"
	"syscall"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/puddle/v2"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/readoptions"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// outages are the errors that always mean that a server, or the connection to it, has failed.
var outages = []error{
	event.ErrUnavailable, readoptions.ErrBehind,
	net.ErrClosed, os.ErrDeadlineExceeded, syscall.ECONNREFUSED, syscall.ECONNRESET, syscall.EPIPE,
	pgconn.ErrConnClosed, puddle.ErrClosedPool, driver.ErrBadConn, sql.ErrConnDone,
}

// sqlStateError is an error of a PostgreSQL server, from any driver.
type sqlStateError interface {
	error
	SQLState() string
}

// Is reports whether an error is caused by a server or the network, and not by the input of the failed call. The end of
// the caller's own context does not count.
func Is(err error) bool {
	if slices.ContainsFunc(outages, func(outage error) bool { return errors.Is(err, outage) }) {
		return true
	}
	if failure, ok := errors.AsType[*readoptions.Failure](err); ok {
		return !errors.Is(failure.Category, event.ErrInvalid)
	}
	if has[*net.OpError](err) || has[*net.DNSError](err) || has[*pgconn.ConnectError](err) || kerr.IsRetriable(err) {
		return true
	}
	if server, ok := errors.AsType[sqlStateError](err); ok {
		code := server.SQLState()
		return pg.IsTransient(code) || pg.IsConflict(code) || pg.IsRefused(code)
	}

	request, isRequest := errors.AsType[*url.Error](err)
	return isRequest && IsTruncation(request)
}

// IsTruncation reports whether an error is an unexpected end of input, which may or may not be an outage. Database
// drivers report it for a broken connection, but parsers also report it for a truncated value.
func IsTruncation(err error) bool {
	if errors.Is(err, event.ErrMalformed) {
		return false
	}

	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

func has[E error](err error) bool {
	_, found := errors.AsType[E](err)
	return found
}
