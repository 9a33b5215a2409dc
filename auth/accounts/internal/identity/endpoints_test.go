//go:build integration || full

package identity_test

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/identity"
)

// Every endpoint is documented, with an example of its response.
func TestEndpointsAreDocumented(t *testing.T) {
	ids := map[string]bool{}
	for _, e := range identity.Endpoints() {
		require.NoError(t, e.Check())
		assert.False(t, e.ID == "" || ids[e.ID], "%s needs a unique ID", e)
		assert.NotEmpty(t, e.Summary, e)
		require.Len(t, e.Responses, 1, e)
		response := e.Responses[0]
		assert.Equal(t, response.Status == http.StatusNoContent, response.Example == nil, "%s: its example", e)
		ids[e.ID] = true
	}
}

// Handlers accept the documented bodies, and no operation that needs a body is documented without one.
func TestExamplesCanBeSent(t *testing.T) {
	f, c, _ := newLoggedInFixture(t, options{})
	for _, o := range identity.Endpoints() {
		if o.Method != http.MethodPost || o.Permission.Role() != "" {
			continue
		}

		path := strings.ReplaceAll(o.Path, "{id}", "s-1")
		var body any
		if o.Request.Example != nil {
			body = o.Request.Example
		}

		if a := c.send(o.Method, path, body); a.status == 400 || a.status == 415 || a.status >= 500 {
			t.Errorf("%s with its example: %d %s", path, a.status, a.text)
		}
		if o.Path == "/v1/auth/logout" {
			c.login(ada, goodPassword).expect(200, "")
		}
	}

	admin := f.administrator()
	for _, o := range identity.Endpoints() {
		if o.Method == http.MethodPost && o.Permission.Role() != "" {
			path := strings.ReplaceAll(o.Path, "{id}", "u-1")
			if a := admin.send(o.Method, path, o.Request.Example); a.status != 404 {
				t.Errorf("%s with its example, for an unknown user: %d %s", o.Path, a.status, a.text)
			}
		}
	}
}

// Responses have the documented fields, and no others.
func TestResponsesAreAsDocumented(t *testing.T) {
	f, c, id := newLoggedInFixture(t, options{})
	admin := f.administrator()
	for _, o := range identity.Endpoints() {
		if o.Method != http.MethodGet {
			continue
		}

		c := c
		if strings.HasPrefix(o.Path, "/v1/users") {
			c = admin
		}

		want, err := json.Marshal(o.Responses[0].Example)
		must(t, err)
		var fields map[string]any
		must(t, json.Unmarshal(want, &fields))
		a := c.get(strings.ReplaceAll(o.Path, "{id}", id)).expect(200, "")
		for name := range a.body {
			if _, ok := fields[name]; !ok {
				t.Errorf("%s: %s is not documented", o.Path, name)
			}
		}
	}
}

// Every code of a problem is documented.
func TestProblemsAreDescribed(t *testing.T) {
	known := map[string]bool{}
	for _, p := range identity.Problems() {
		if known[p.Code] || p.Title == "" || p.Text == "" || p.Status < 400 {
			t.Errorf("got the problem %+v, want a unique code, a title, a text and an error status", p)
		}

		known[p.Code] = true
	}

	// The API documents these itself.
	for _, code := range []string{
		"malformed_request", "permission_denied", "not_found", "unavailable", "internal",
		"unsupported_media_type", "request_too_large",
		"method_not_allowed", "unknown_aggregate",
	} {
		known[code] = true
	}

	files, err := filepath.Glob("*.go")
	must(t, err)
	more, err := filepath.Glob("../password/*.go")
	must(t, err)
	made := regexp.MustCompile(`(?:CustomProblem\(http\.Status\w+,\s+|&Rejection\{\s*Code:\s+)"([a-z_]+)"`)
	found := map[string]bool{}
	for _, file := range append(files, more...) {
		source, err := os.ReadFile(file)
		must(t, err)
		for _, m := range made.FindAllStringSubmatch(string(source), -1) {
			found[m[1]] = true
			if !known[m[1]] {
				t.Errorf("%s responds with %s, which is not documented", file, m[1])
			}
		}
	}

	if len(found) < 15 || !found["password_too_short"] {
		t.Errorf("found only the codes %v: adapt the test's pattern to the source", found)
	}
}
