package api_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/testkit/apitest"
)

func TestOf(t *testing.T) {
	const id, span = "4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"
	for _, c := range []struct {
		parents   []string
		continued bool
	}{
		{[]string{"00-" + id + "-" + span + "-01"}, true},
		{[]string{"cc-" + id + "-" + span + "-01-more"}, true},
		{[]string{"00-" + id + "-" + span + "-01-more"}, false},
		{[]string{"ff-" + id + "-" + span + "-01"}, false},
		{[]string{"00-" + strings.ToUpper(id) + "-" + span + "-01"}, false},
		{[]string{"00-" + strings.Repeat("0", 32) + "-" + span + "-01"}, false},
		{[]string{"00-" + id + "-" + span + "-01", "00-" + id + "-" + span + "-01"}, false},
		{[]string{"nonsense"}, false},
		{nil, false},
	} {
		got := api.TraceOf(http.Header{"Traceparent": c.parents})
		if got.Continued != c.continued || (got.TraceID == id) != c.continued || len(got.TraceID) != 32 ||
			len(got.Parent) != 55 || strings.Contains(got.Parent, span) ||
			strings.HasSuffix(got.Parent, "-01") != c.continued {
			t.Errorf("%q: %+v", c.parents, got)
		}
	}

	for value, want := range map[string]string{
		"r-1":                    "r-1",
		"":                       "",
		"a b":                    "",
		"a\x7f":                  "",
		"ü":                      "",
		strings.Repeat("x", 128): strings.Repeat("x", 128),
		strings.Repeat("x", 129): "",
	} {
		if got := api.TraceOf(http.Header{"X-Request-Id": {value}}).RequestID; got != want {
			t.Errorf("the request ID %q is taken as %q", value, got)
		}
	}
}

func TestTrace(t *testing.T) {
	f := apitest.New(t)
	const id = "0af7651916cd43dd8448eb211c80319c"
	for name, tc := range map[string]struct {
		parent    string
		continued bool
	}{
		"continued":       {"00-" + id + "-b7ad6b7169203331-01", true},
		"a later version": {"01-" + id + "-b7ad6b7169203331-01-more", true},
		"none":            {"", false},
		"zero trace":      {"00-00000000000000000000000000000000-b7ad6b7169203331-01", false},
		"zero span":       {"00-" + id + "-0000000000000000-01", false},
		"upper case":      {"00-" + strings.ToUpper(id) + "-b7ad6b7169203331-01", false},
		"version ff":      {"ff-" + id + "-b7ad6b7169203331-01", false},
		"too long":        {"00-" + id + "-b7ad6b7169203331-01-more", false},
		"newline":         {"00-" + id + "-b7ad6b7169203331-0\n", false},
	} {
		p := f.Do(http.MethodGet, "/nowhere", "", "Traceparent", tc.parent).Problem()
		if (p.TraceID == id) != tc.continued || strings.Trim(p.TraceID, "0") == "" {
			t.Errorf("%s: the trace ID is %s", name, p.TraceID)
		}
	}

	if got := f.Do(http.MethodGet, "/nowhere", "", "X-Request-Id", "abc-1").Header.Get("X-Request-Id"); got != "abc-1" {
		t.Errorf("X-Request-Id is %q", got)
	}

	if got := f.Do(http.MethodGet, "/nowhere", "", "X-Request-Id", "a b").Header.Get("X-Request-Id"); got != "" {
		t.Errorf("the invalid X-Request-Id %q is accepted", got)
	}
}
