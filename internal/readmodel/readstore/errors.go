package readstore

import (
	"context"
	"errors"
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// Errors of this package, in addition to those of package query and the categories of package event.
var (
	// ErrBadCursor means that the cursor comes from another query. It wraps event.ErrMalformed.
	ErrBadCursor = fmt.Errorf("%w: the cursor does not belong to this query", event.ErrMalformed)
)

// IndexError says why a search index cannot be used, in a sentence that callers may see. It wraps event.ErrUnavailable.
type IndexError string

// Error implements error.
func (e IndexError) Error() string { return string(e) }

// Unwrap returns the category.
func (IndexError) Unwrap() error { return event.ErrUnavailable }

// undefinedColumn is the SQLSTATE for a missing column. It occurs when a query needs a column of a new version of a
// read model, and that version is still being filled.
const undefinedColumn = "42703"

// undefinedTable is the SQLSTATE for a missing table or view.
const undefinedTable = "42P01"

// undefinedFunction is the SQLSTATE for an operator that does not fit the type of a column.
const undefinedFunction = "42883"

// StoreError assigns a category to an error of PostgreSQL or the network, and prefixes it with the action that failed.
// If ctx has ended, it wraps the context's error instead. A temporary failure wraps event.ErrUnavailable. Any other
// error is a bug in the program, and has no category. StoreError returns nil if err is nil.
func StoreError(ctx context.Context, action string, err error) error {
	if err == nil {
		return nil
	}

	if isExplained(err) { // The handler of a custom query has read something else.
		return fmt.Errorf("%s: %w", action, err)
	}

	if cause := ctx.Err(); cause != nil {
		if isPoolTimeout(err) {
			return fmt.Errorf("%s: %w: %w", action, errNoConnection, cause)
		}

		return fmt.Errorf("%s: %w", action, cause)
	}

	// A missing table or database counts as temporary, because it may have been created by the next attempt.
	code := pg.SQLState(err)
	isTemporary := pg.IsTransient(code) || pg.IsConflict(code) || pg.IsRefused(code) || pg.IsMissing(code)
	if isTemporary || pg.IsUnreachable(err) {
		return fmt.Errorf("%s: %w: %w", action, event.ErrUnavailable, err)
	}

	return fmt.Errorf("%s: %w", action, err)
}

// errNoConnection means that the time ran out before a statement was sent.
var errNoConnection = errors.New("the pool of PostgreSQL has no free connection (pool_max_conns), or cannot open one")

// isPoolTimeout reports whether a deadline has passed during the wait for a connection. The pool then returns the
// context's own error, whereas a connection wraps it.
func isPoolTimeout(err error) bool {
	return err == context.DeadlineExceeded //nolint:errorlint // the missing wrapper is the only difference
}

// IsUndefined reports whether a statement has named a table or a column that does not exist.
func IsUndefined(err error) bool {
	code := pg.SQLState(err)
	return code == undefinedTable || code == undefinedColumn
}
