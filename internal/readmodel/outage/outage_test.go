package outage

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
)

func TestFailuresOfServersAreOutages(t *testing.T) {
	errs := []error{
		&net.OpError{Op: "read", Err: errors.New("reset")},
		&net.DNSError{IsTemporary: true},
		&url.Error{Op: "Get", Err: io.EOF},
		pgconn.ErrConnClosed,
		driver.ErrBadConn,
	}
	for _, code := range []string{"57P01", "57P02", "57P03", "08006", "53300", "40001", "40P01", "55P03", "25006"} {
		errs = append(errs, &pgconn.PgError{Code: code})
	}

	for _, err := range errs {
		assert.True(t, Is(fmt.Errorf("look up: %w", err)), "%v must be an outage", err)
	}
}

func TestFailuresOfTheInputAreNoOutages(t *testing.T) {
	_, badURL := url.Parse("%zz") //nolint:staticcheck // the URL must be invalid
	for _, err := range []error{
		nil, badURL, pgx.ErrNoRows, io.ErrUnexpectedEOF, context.DeadlineExceeded, &pgconn.PgError{Code: "22P02"},
	} {
		assert.False(t, Is(err), "%v must not be an outage", err)
	}
}
