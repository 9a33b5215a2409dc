package postgres

import (
	"strings"
	"testing"
)

func TestLongValuesAreShownWhereTheyDiffer(t *testing.T) {
	row := func(total string) string {
		return `{"state": {"notes": "` + strings.Repeat("x", 500) + `", "total": ` + total + `}}`
	}
	got := describeColumns(row("17"), row("42"))
	if !strings.Contains(got, `"total": 17}, not `) || !strings.HasSuffix(got, `"total": 42}`) {
		t.Errorf("the difference is %q, want both totals in it", got)
	}
}
