package usercode

import (
	"encoding/json"
	"net/url"
	"strconv"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
)

func TestParsersRevealNoValue(t *testing.T) {
	second := func(_ any, err error) error { return err }
	for name, err := range map[string]error{
		"number": second(strconv.Atoi(`O"4711`)),
		"time":   second(time.Parse(time.DateOnly, "4711-02-30")),
		"URL":    second(url.Parse("http://host/%zz?name=4711")), //nolint:staticcheck // the URL must be invalid
		"JSON":   json.Unmarshal([]byte("4711"), new(int8)),
		"PostgreSQL": &pgconn.PgError{
			Severity: "ERROR", Code: "22007", Message: `invalid input syntax for type date: "O"4711"`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			require.ErrorContains(t, err, "4711")
			require.NotContains(t, RedactError(err).Error(), "4711")
			require.ErrorIs(t, RedactError(err), err)
		})
	}
}

func TestOnlyValuesAreRemoved(t *testing.T) {
	for message, want := range map[string]string{
		`the user's name 'O'Brien' isn't known`:    `the user's name "…" isn't known`,
		"cannot unmarshal !!str `Ada` into int":    `cannot unmarshal !!str "…" into int`,
		`violates unique constraint "guests_pkey"`: `violates unique constraint "guests_pkey"`,
		`cut off at "Ada Lov`:                      `cut off at "…"`,
	} {
		require.Equal(t, want, Redact(message))
	}
}
