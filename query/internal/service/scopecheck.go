package service

import (
	"context"
	"errors"
	"strings"

	"github.com/jackc/pgx/v5"
)

// errScopeIgnored withholds a response that may contain the rows of other users. It has no category, because it is a
// bug of the application.
var errScopeIgnored = errors.New(
	"the caller may see only some rows, but no statement of the handler contains Request.Scope")

// scopeCheckingTx is a transaction that notices if the handler of a custom query has forgotten query.Request.Scope. It
// does not parse SQL, so it cannot tell whether the condition is in the right place, or in every statement that needs
// it.
type scopeCheckingTx struct {
	pgx.Tx
	scope string
	// hasRead reports whether the handler has run any query, and hasScope whether one of them contained the scope.
	hasRead, hasScope bool
}

// Query implements pgx.Tx.
func (tx *scopeCheckingTx) Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error) {
	tx.observe(sql)
	return tx.Tx.Query(ctx, sql, args...)
}

// QueryRow implements pgx.Tx.
func (tx *scopeCheckingTx) QueryRow(ctx context.Context, sql string, args ...any) pgx.Row {
	tx.observe(sql)
	return tx.Tx.QueryRow(ctx, sql, args...)
}

// SendBatch implements pgx.Tx.
func (tx *scopeCheckingTx) SendBatch(ctx context.Context, batch *pgx.Batch) pgx.BatchResults {
	for _, queued := range batch.QueuedQueries {
		tx.observe(queued.SQL)
	}

	return tx.Tx.SendBatch(ctx, batch)
}

func (tx *scopeCheckingTx) observe(sql string) {
	tx.hasRead = true
	tx.hasScope = tx.hasScope || strings.Contains(sql, tx.scope)
}

// check returns errScopeIgnored if the handler has run queries, and none of them contained the scope.
func (tx *scopeCheckingTx) check() error {
	if tx.hasRead && !tx.hasScope {
		return errScopeIgnored
	}

	return nil
}
