package counters

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// grantsFormat contains the permissions that a gateway needs. Its argument is the quoted name of the user.
const grantsFormat = "GRANT USAGE ON SCHEMA {limits} TO %[1]s;\n" +
	"GRANT SELECT, INSERT, UPDATE, DELETE ON {limits}.counters TO %[1]s;"

// Check returns the reason why a gateway with the connection's user would fall back to its local limits, or nil. The
// error says how to fix the problem. Check changes nothing.
func Check(ctx context.Context, conn *pgx.Conn, names pg.Names) error {
	_, exists, err := names.Note(ctx, conn, names.Limits())
	if err != nil {
		return err
	}
	if !exists {
		return checkCreatable(ctx, conn, names)
	}

	const insufficientPrivilege = "42501"
	grants := fmt.Sprintf(names.SQL(grantsFormat), pgx.Identifier{conn.Config().User}.Sanitize())
	err = tryStatements(ctx, conn, names)
	switch code := pg.SQLState(err); {
	case code == insufficientPrivilege:
		return fmt.Errorf("%w: %w; a database administrator must run:\n%s", event.ErrConfig, err, grants)
	case pg.IsMissing(code):
		return fmt.Errorf("%w; drop the schema %s, and run `cqrsflow migrate`", err, names.Limits())
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("%w: PostgreSQL takes more than %v to count a request; check its load, and the locks on %s",
			event.ErrUnavailable, defaultTimeout, names.SQL("{limits}.counters"))
	}

	return err
}

// checkCreatable returns an error unless the connection's user may create the schema.
func checkCreatable(ctx context.Context, conn *pgx.Conn, names pg.Names) error {
	var mayCreate bool
	err := conn.QueryRow(ctx, `SELECT has_database_privilege(current_database(), 'CREATE')`).Scan(&mayCreate)
	if err != nil || mayCreate {
		return err
	}

	return fmt.Errorf("the schema %s does not exist yet: run `cqrsflow migrate`, or start the role api first",
		names.Limits())
}

// tryStatements counts and deletes a counter, in a transaction that it rolls back.
func tryStatements(ctx context.Context, conn *pgx.Conn, names pg.Names) error {
	tx, err := conn.Begin(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback(ctx) }()

	key := []byte("doctor")
	limited, cancel := context.WithTimeout(ctx, defaultTimeout)
	defer cancel()
	if _, err := tx.Exec(limited, names.SQL(countSQL), key, 1, time.Second.Microseconds()); err != nil {
		return err
	}

	_, err = tx.Exec(ctx, names.SQL(`DELETE FROM {limits}.counters WHERE key = $1`), key)
	return err
}
