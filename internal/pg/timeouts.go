package pg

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
