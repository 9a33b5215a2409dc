//go:build integration || full

package identity_test

import (
	"strings"
	"testing"
)

// The response to an invalid body explains, in terms of JSON, what is expected.
func TestInvalidBodiesAreExplained(t *testing.T) {
	c := newFixture(t, options{}).client()
	for body, want := range map[string][]string{
		`{"mail":"ada@example.org"}`: {
			`"field":"mail","message":"there is no such field; there are token, name, password"`,
		},
		`{"name":5}`: {`"field":"name","message":"must be a string"`},
		`[]`:         {"The body is not a JSON object."},
	} {
		a := c.post("/v1/auth/confirm", body)
		for _, w := range want {
			if a.status/100 != 4 || !strings.Contains(a.text, w) || strings.Contains(a.text, "identity.") {
				t.Errorf("%s got %d %s, want %s", body, a.status, a.text, w)
			}
		}
	}
}
