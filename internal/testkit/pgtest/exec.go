package pgtest

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// maxExecAttempts limits the attempts of [Exec]. PostgreSQL takes a second to detect a deadlock, by default.
const maxExecAttempts = 20

// Execer is a connection or a pool. It must not be in a transaction.
type Execer interface {
	Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error)
}

// Exec runs statements in one transaction, and fails the test on an error. If PostgreSQL aborts the transaction because
// of a conflict, Exec runs it again.
//
// Use it to drop or alter tables while the system under test is running. A statement such as DROP SCHEMA locks its
// tables one by one, so it can deadlock with any transaction that uses two of them. PostgreSQL may abort either side.
func Exec(t testing.TB, db Execer, sql string, args ...any) {
	t.Helper()
	for attempt := 1; ; attempt++ {
		_, err := db.Exec(t.Context(), sql, args...)
		if err == nil {
			return
		}
		if !pg.IsConflict(pg.SQLState(err)) || attempt == maxExecAttempts {
			t.Fatalf("run %s: %v", sql, err)
		}

		t.Logf("attempt %d to run %s: %v", attempt, sql, err)
	}
}
