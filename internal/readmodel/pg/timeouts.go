package pg

import (
	"context"

	"github.com/jackc/pgx/v5"
)

// Administrators often limit the duration of statements for a whole database. Migrations and indexes take as long as
// their tables need, so they would be canceled at each attempt. transaction_timeout exists since PostgreSQL 17.
const fromTimeouts = ` FROM unnest(ARRAY['statement_timeout', 'transaction_timeout',
	'idle_in_transaction_session_timeout']) AS name WHERE current_setting(name, true) <> '0'`

const (
	// LiftTimeouts lifts these limits for the rest of a transaction.
	LiftTimeouts = `SELECT set_config(name, '0', true)` + fromTimeouts
	// LiftSessionTimeouts lifts them for a session. The connection must not be Pooled, or return to a pool.
	LiftSessionTimeouts = `SELECT set_config(name, '0', false)` + fromTimeouts
	// HasTimeout is the condition that a limit applies to a statement outside a transaction.
	HasTimeout = `EXISTS (SELECT` + fromTimeouts + ` AND name NOT LIKE 'idle%')`
)

// Beginner is a connection or a pool.
type Beginner interface {
	Begin(context.Context) (pgx.Tx, error)
}

// WithoutTimeouts calls f in a transaction that only ctx limits, and commits it unless f fails. It is for the commands
// of operators that read or change whole tables.
func WithoutTimeouts(ctx context.Context, db Beginner, f func(pgx.Tx) error) error {
	return pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, LiftTimeouts); err != nil {
			return err
		}

		return f(tx)
	})
}

// ScanWithoutTimeouts reads the only row of a query like WithoutTimeouts.
func ScanWithoutTimeouts(ctx context.Context, db Beginner, query string, args []any, targets ...any) error {
	return WithoutTimeouts(ctx, db, func(tx pgx.Tx) error { return tx.QueryRow(ctx, query, args...).Scan(targets...) })
}
