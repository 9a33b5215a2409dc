package pgstore

import (
	"errors"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/cqrsflow/cqrsflow/internal/postgres/pgerror"
)

// errorClass determines how an error of a transaction is handled.
type errorClass int

const (
	// classUnknown means that the cause is unknown, so the runner retries the batch with growing pauses.
	classUnknown errorClass = iota
	// classConflict means that the transaction collided with another one (40001, 40P01), so the whole batch is retried
	// immediately.
	classConflict
	// classUnavailable means that the server cannot be reached, or cannot work now, so the batch waits.
	classUnavailable
	// classData means that the server rejects the data of an event.
	classData
)

// panicError is the error for a panic of a read model.
type panicError struct{ value any }

func (p *panicError) Error() string { return "the read model panicked" }

func classify(err error) errorClass {
	var panicErr *panicError
	code := pgerror.Code(err)
	switch {
	case errors.As(err, &panicErr):
		return classData
	case code != "":
		return classOf(code)
	case pgerror.Unreachable(err), pgconn.Timeout(err):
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
	case pgerror.Conflict(code):
		return classConflict
	case pgerror.Transient(code):
		return classUnavailable
	case len(code) != 5:
		return classUnknown
	}

	switch code {
	// lock_not_available, read_only_sql_transaction, idle timeout, aborted transaction
	case "55P03", "25006", "25P03", "25P02":
		return classUnavailable
	}

	switch code[:2] {
	case "58", "XX", "28": // system, internal, authorization
		return classUnavailable
	case "P0": // PL/pgSQL: a trigger or function of the read model has raised an exception
		return classData
	// data exception, integrity constraint violation, a row of another tenant, program limit exceeded (a text too long
	// for an index)
	case "22", "23", "44", "54":
		return classData
	}

	return classUnknown
}
