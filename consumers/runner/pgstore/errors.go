package pgstore

import (
	"errors"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/cqrsflow/cqrsflow/internal/postgres/pgerror"
)

// class determines how an error of a transaction is handled.
type class int

const (
	// other: the cause is unknown, so the runner retries the batch with growing pauses.
	other class = iota
	// again: the transaction collided with another one (40001, 40P01), so the whole batch is retried immediately.
	again
	// unavailable: the server cannot be reached, or cannot work now, so the batch waits.
	unavailable
	// data: the server refuses the data of an event.
	data
)

// panicked is the error for a panic of a read model.
type panicked struct{ value any }

func (p *panicked) Error() string { return "the read model panicked" }

func classify(err error) class {
	var pan *panicked
	switch code := pgerror.Code(err); {
	case errors.As(err, &pan):
		return data
	case code != "":
		return classOf(code)
	case pgerror.Unreachable(err), pgconn.Timeout(err):
		return unavailable
	case err != nil && strings.Contains(err.Error(), unwritable):
		return data
	}

	return other
}

// unwritable identifies the client's error for a value that does not fit into its column, such as a number that is
// too large. There is no error type for it.
const unwritable = "failed to encode args["

// classOf classifies SQLSTATEs (PostgreSQL documentation, appendix A).
func classOf(code string) class {
	switch {
	case pgerror.Collided(code):
		return again
	case pgerror.Passing(code):
		return unavailable
	case len(code) != 5:
		return other
	}

	switch code {
	// lock_not_available, read_only_sql_transaction, idle timeout, aborted transaction
	case "55P03", "25006", "25P03", "25P02":
		return unavailable
	}

	switch code[:2] {
	case "58", "XX", "28": // system, internal, authorization
		return unavailable
	case "P0": // PL/pgSQL: a trigger or function of the read model has raised an exception
		return data
	// data exception, integrity constraint violation, a row of another tenant, program limit exceeded (a text too long
	// for an index)
	case "22", "23", "44", "54":
		return data
	}

	return other
}
