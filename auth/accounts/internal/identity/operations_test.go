//go:build integration || full

package identity_test

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/identity"
)

// Every route is documented, and every documented operation is a route, with examples of its body and response.
func TestOperationsAreTheRoutes(t *testing.T) {
	routes := identity.Routes()
	var described []string
	ids := map[string]bool{}
	for _, o := range identity.Operations() {
		described = append(described, o.Method+" "+o.Path)
		if ids[o.ID] || o.Summary == "" || o.Tag == "" || o.Status == 0 ||
			(o.Response == nil) != (o.Status == http.StatusNoContent) {
			t.Errorf("%+v: its ID is not unique, or something is missing", o)
		}

		ids[o.ID] = true
	}

	slices.Sort(routes)
	slices.Sort(described)
	if !slices.Equal(routes, described) {
		t.Errorf("the routes are\n%s\nbut the documented ones are\n%s",
			strings.Join(routes, "\n"), strings.Join(described, "\n"))
	}
}

// Handlers accept the documented bodies, and no operation that needs a body is documented without one.
func TestExamplesCanBeSent(t *testing.T) {
	f, c, _ := newLoggedInFixture(t, options{})
	for _, o := range identity.Operations() {
		if o.Method != http.MethodPost || o.Role != "" {
			continue
		}

		path := strings.ReplaceAll(o.Path, "{id}", "s-1")
		var body any
		if o.Body != nil {
			body = o.Body
		}

		if a := c.send(o.Method, path, body); a.status == 400 || a.status == 415 || a.status >= 500 {
			t.Errorf("%s with its example: %d %s", path, a.status, a.text)
		}
		if o.Path == "/v1/auth/logout" {
			c.login(ada, goodPassword).expect(200, "")
		}
	}

	admin := f.administrator()
	for _, o := range identity.Operations() {
		if o.Method == http.MethodPost && o.Role != "" {
			if a := admin.send(o.Method, strings.ReplaceAll(o.Path, "{id}", "u-1"), o.Body); a.status != 404 {
				t.Errorf("%s with its example, for an unknown user: %d %s", o.Path, a.status, a.text)
			}
		}
	}
}

// Responses have the documented fields, and no others.
func TestResponsesAreAsDocumented(t *testing.T) {
	f, c, id := newLoggedInFixture(t, options{})
	admin := f.administrator()
	for _, o := range identity.Operations() {
		if o.Method != http.MethodGet {
			continue
		}

		c := c
		if strings.HasPrefix(o.Path, "/v1/users") {
			c = admin
		}

		want, err := json.Marshal(o.Response)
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
	made := regexp.MustCompile(`(?:newProblem\(http\.Status\w+,\s+|&Rejection\{\s*Code:\s+)"([a-z_]+)"`)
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
