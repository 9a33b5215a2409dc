package aggregates_test

import (
	"testing"

	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

func TestCaselessIgnoresInvisibleCharacters(t *testing.T) {
	for _, text := range []string{
		"ADMIN", "ad\u200bmin", "ad\u00admin", "admin\ufe0f", "\u3164admin", "\uff41dmin",
		"admin\u2800", "ad\x01min", "ad\x00min", "admin\n", "ad\u009fmin",
	} {
		if got := aggregates.Caseless(text); got != "admin" {
			t.Errorf("Caseless(%+q) = %+q, want admin", text, got)
		}
	}
}
