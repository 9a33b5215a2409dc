package cli

import (
	"cmp"
	"strings"
	"testing"
	"time"

	"github.com/alecthomas/kong"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/cmdline"
)

// A date is accepted as a time. The error for anything else shows an example, not a Go layout.
func TestTimes(t *testing.T) {
	for text, want := range map[string]string{
		"2026-01-31":                "2026-01-31T00:00:00Z",
		"2026-01-31T12:00:00+01:00": "2026-01-31T11:00:00Z",
		"yesterday":                 "",
	} {
		var flags struct{ At time.Time }
		parser, err := kong.New(&flags, cmdline.Times())
		if err != nil {
			t.Fatal(err)
		}

		_, err = parser.Parse([]string{"--at", text})
		if want == "" {
			if err == nil || !strings.Contains(err.Error(), "such as 2026-01-31") ||
				strings.Contains(err.Error(), "2006") {
				t.Errorf("%s: %v", text, err)
			}

			continue
		}

		if got := flags.At.UTC().Format(time.RFC3339); err != nil || got != want {
			t.Errorf("%s is %s, %v; want %s", text, got, err, want)
		}
	}
}

func TestTheStateAtADateIncludesTheWholeDay(t *testing.T) {
	for _, flag := range []string{"--effective-at", "--recorded-at"} {
		command := newStreamCmd().State
		parser, err := kong.New(&command, cmdline.Times())
		require.NoError(t, err)

		_, err = parser.Parse([]string{"order/o-1", flag, "2010-12-03"})
		require.NoError(t, err)

		at := cmp.Or(command.EffectiveAt, command.RecordedAt)
		require.Equal(t, "2010-12-03T23:59:59.999999Z", at.Format(time.RFC3339Nano), flag)
	}
}
