package readstore

import (
	"context"
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgerror"
)

// Errors of this package, in addition to those of package query and the categories of package event.
var (
	// ErrBadCursor means that the cursor comes from another query. It wraps event.ErrMalformed.
	ErrBadCursor = fmt.Errorf("%w: the cursor does not belong to this query", event.ErrMalformed)
)

// undefinedColumn is the SQLSTATE for a column that the view does not have, because the version with that column is
// still being filled.
const undefinedColumn = "42703"

// StoreError puts an error of Postgres or the network into a category. If the caller's context has ended, that is the
// error. What may work later is event.ErrUnavailable. Everything else is a bug in the program, and has no category.
func StoreError(ctx context.Context, doing string, err error) error {
	if err == nil {
		return nil
	}

	if cause := ctx.Err(); cause != nil {
		return fmt.Errorf("%s: %w", doing, cause)
	}

	// Missing tables, or a missing database, may exist at the next attempt.
	if code := pgerror.Code(err); pgerror.Unreachable(err) || pgerror.Transient(code) || pgerror.Conflict(code) ||
		pgerror.Missing(code) {
		return fmt.Errorf("%s: %w: %w", doing, event.ErrUnavailable, err)
	}

	return fmt.Errorf("%s: %w", doing, err)
}
