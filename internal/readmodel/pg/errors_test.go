package pg

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"net"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/puddle/v2"
)

func TestUnreachable(t *testing.T) {
	_, connect := pgconn.Connect(t.Context(), "postgres://127.0.0.1:1/nowhere")
	for _, err := range []error{
		connect, io.EOF, io.ErrUnexpectedEOF, net.ErrClosed, puddle.ErrClosedPool, driver.ErrBadConn, sql.ErrConnDone,
		&net.OpError{Err: errors.New("refused")},
		pgconn.ErrConnClosed,
	} {
		if err = fmt.Errorf("query: %w", err); !IsUnreachable(err) || SQLState(err) != "" {
			t.Errorf("%v: got Unreachable %v and the code %q, want true and no code", err, IsUnreachable(err),
				SQLState(err))
		}
	}

	for _, err := range []error{
		nil, context.Canceled, errors.New("a mistake of ours"),
		&pgconn.PgError{Code: "57P03"},
	} {
		if IsUnreachable(err) {
			t.Errorf("Unreachable(%v) is true, want false", err)
		}
	}
}

func TestCodes(t *testing.T) {
	if got := SQLState(fmt.Errorf("query: %w", &pgconn.PgError{Code: "40001"})); got != "40001" {
		t.Errorf("got %q, want 40001", got)
	}

	for code, want := range map[string][3]bool{
		"":      {},
		"08006": {true, false, false},
		"53300": {true, false, false},
		"57P01": {true, false, false},
		"40001": {false, true, false},
		"40P01": {false, true, false},
		"42P01": {false, false, true},
		"3D000": {false, false, true},
		"3F000": {false, false, true},
		"42P16": {},
		"23505": {},
	} {
		if got := [3]bool{IsTransient(code), IsConflict(code), IsMissing(code)}; got != want {
			t.Errorf("%s: got %v, want %v", code, got, want)
		}
	}
}
