package app

import (
	"errors"
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/cqrsflow/cqrsflow/event"
)

// Temporary errors are retried, wherever they occur in a step. Errors that require a different setting are not.
func TestIsTemporary(t *testing.T) {
	_, connectErr := pgx.Connect(t.Context(), "postgres://127.0.0.1:1/none")
	serverError := func(code string) error {
		return fmt.Errorf("migrate schema orders_v1: %w", &pgconn.PgError{Code: code})
	}
	for _, c := range []struct {
		what string
		err  error
		want bool
	}{
		{"a server that does not listen", fmt.Errorf("migrate: %w", connectErr), true},
		{"too_many_connections", serverError("53300"), true},
		{"cannot_connect_now", serverError("57P03"), true},
		{"admin_shutdown", serverError("57P01"), true},
		{"unavailable", fmt.Errorf("%w: Kafka", event.ErrUnavailable), true},
		{"undefined_table", serverError("42P01"), false},
		{"insufficient_privilege", serverError("42501"), false},
		{"a bad setting", fmt.Errorf("%w: no", event.ErrConfig), false},
		{"another error", errors.New("no"), false},
	} {
		if got := isTemporary(c.err); got != c.want {
			t.Errorf("%s: got %v, want the opposite", c.what, got)
		}
	}
}
