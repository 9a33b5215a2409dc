package service

import (
	"context"
	"errors"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/cqrsflow/cqrsflow/query"
)

// errUncheckedConn is the mistake of a handler whose statements cannot be seen.
var errUncheckedConn = errors.New("the caller may see only some rows, so the handler must not use Request.Tx.Conn")

// checkedTx is a transaction that checks each statement of a custom query against the caller's restriction, and notes
// the read models that it joins. A wrong statement still runs, because the response is withheld whatever the handler
// does with its result.
type checkedTx struct {
	pgx.Tx
	restriction restriction
	// findings is shared with nested transactions.
	*findings
}

// findings is what the statements of a custom query have revealed.
type findings struct {
	mistakes []error
	// joined are the read models that the statements read, other than the query's own.
	joined []string
}

func (tx checkedTx) observe(sql string) {
	reads := tx.restriction.read(sql)
	if err := tx.restriction.check(sql, reads); err != nil {
		tx.mistakes = append(tx.mistakes, err)
	}

	for _, table := range reads.tables {
		model := tx.restriction.views[table.name].Model
		if model != "" && model != tx.restriction.model && !slices.Contains(tx.joined, model) {
			tx.joined = append(tx.joined, model)
		}
	}
}

// joinedBy returns the other read models that a query has read with a request.
func joinedBy(r *query.Request) []string {
	if tx, isChecked := r.Tx.(checkedTx); isChecked {
		return tx.joined
	}

	return nil
}

// Query implements pgx.Tx.
func (tx checkedTx) Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error) {
	tx.observe(sql)
	return tx.Tx.Query(ctx, sql, args...)
}

// QueryRow implements pgx.Tx.
func (tx checkedTx) QueryRow(ctx context.Context, sql string, args ...any) pgx.Row {
	tx.observe(sql)
	return tx.Tx.QueryRow(ctx, sql, args...)
}

// Exec implements pgx.Tx. Its statement can declare a cursor, or count rows.
func (tx checkedTx) Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error) {
	tx.observe(sql)
	return tx.Tx.Exec(ctx, sql, args...)
}

// Prepare implements pgx.Tx.
func (tx checkedTx) Prepare(ctx context.Context, name, sql string) (*pgconn.StatementDescription, error) {
	tx.observe(sql)
	return tx.Tx.Prepare(ctx, name, sql)
}

// SendBatch implements pgx.Tx.
func (tx checkedTx) SendBatch(ctx context.Context, batch *pgx.Batch) pgx.BatchResults {
	for _, queued := range batch.QueuedQueries {
		tx.observe(queued.SQL)
	}

	return tx.Tx.SendBatch(ctx, batch)
}

// Begin implements pgx.Tx.
func (tx checkedTx) Begin(ctx context.Context) (pgx.Tx, error) {
	nested, err := tx.Tx.Begin(ctx)
	if err != nil {
		return nil, err
	}

	tx.Tx = nested
	return tx, nil
}

// Conn implements pgx.Tx.
func (tx checkedTx) Conn() *pgx.Conn {
	if tx.restriction.hidesRows() {
		tx.mistakes = append(tx.mistakes, errUncheckedConn)
	}

	return tx.Tx.Conn()
}
