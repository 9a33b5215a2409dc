package textdiff_test

import (
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/internal/base/textdiff"
)

func TestExcerpts(t *testing.T) {
	x := func(n int) string { return strings.Repeat("x", n) }
	euros := func(n int) string { return strings.Repeat("€", n) }
	for _, tc := range []struct{ name, a, b, wantA, wantB string }{
		{"short", x(90) + "1", x(90) + "2", x(90) + "1", x(90) + "2"},
		{"empty", "", "1", "", "1"},
		{"at the start", "1" + x(200), "2" + x(200), "1" + x(99) + "…", "2" + x(99) + "…"},
		{"at the end", x(200) + "1", x(200) + "2", "…" + x(40) + "1", "…" + x(40) + "2"},
		{"one is a prefix", x(200), x(200) + "2", "…" + x(40), "…" + x(40) + "2"},
		{
			"whole characters", euros(50) + "1" + euros(50), euros(50) + "2",
			"…" + euros(14) + "1" + euros(19) + "…", "…" + euros(14) + "2",
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			a, b := textdiff.Excerpts(tc.a, tc.b)
			if a != tc.wantA || b != tc.wantB {
				t.Errorf("got %q and %q, want %q and %q", a, b, tc.wantA, tc.wantB)
			}
		})
	}
}
