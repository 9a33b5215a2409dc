package postgres

import (
	"errors"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// SQLSTATEs that are handled individually (PostgreSQL documentation, appendix A).
const (
	codeUndefinedTable         = "42P01"
	codeInvalidTableDefinition = "42P16"
	codeDependentObjects       = "2BP01"
	codeUndefinedColumn        = "42703"
	codeLockNotAvailable       = "55P03"
	codeRaiseException         = "P0001"
)

// sqlStateLength is the number of characters of an SQLSTATE. The first two characters are its class.
const sqlStateLength = 5

// errorClass determines how an error of a transaction is handled.
type errorClass int

const (
	// classUnknown means that the cause is unknown, so the runner retries the batch with growing pauses.
	classUnknown errorClass = iota
	// classConflict means that the transaction collided with another transaction (a serialization failure or a
	// deadlock), so the whole batch is retried immediately.
	classConflict
	// classUnavailable means that the server cannot be reached, or cannot work now, so the batch waits.
	classUnavailable
	// classData means that the server or the read model rejects the data of an event.
	classData
)

// classify returns the class of an error from PostgreSQL or from a read model.
func classify(err error) errorClass {
	code := pg.SQLState(err)
	switch {
	case usercode.ResultOf(err) == usercode.DeadLetter:
		return classData
	case errors.Is(err, consumers.ErrLater), errors.Is(err, wire.ErrUnknownField),
		errors.Is(err, wire.ErrReleaseMismatch):
		return classUnavailable
	case code != "":
		return classOf(code)
	case pg.IsUnreachable(err), pgconn.Timeout(err):
		return classUnavailable
	case err != nil && strings.Contains(err.Error(), encodeFailure):
		return classData
	}

	return classUnknown
}

// encodeFailure identifies the client's error for a value that does not fit into its column, such as a number that is
// too large. There is no error type for it.
const encodeFailure = "failed to encode args["

// classOf classifies SQLSTATEs (PostgreSQL documentation, appendix A).
func classOf(code string) errorClass {
	switch {
	case pg.IsConflict(code):
		return classConflict
	case pg.IsTransient(code):
		return classUnavailable
	case len(code) != sqlStateLength:
		return classUnknown
	}

	switch code {
	// The other codes are read_only_sql_transaction, idle_in_transaction_session_timeout and in_failed_sql_transaction.
	case codeLockNotAvailable, "25006", "25P03", "25P02":
		return classUnavailable
	}

	switch code[:2] {
	case "58", "XX", "28": // system, internal, authorization
		return classUnavailable
	case "P0": // PL/pgSQL: a trigger or function of the read model has raised an exception
		return classData
	// 22 is a data exception, 23 a violated constraint, 44 a violated check option (a row of another tenant), and 54 an
	// exceeded limit, such as a text that is too long for an index.
	case "22", "23", "44", "54":
		return classData
	}

	return classUnknown
}
