package apitest

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// Reply is a response that has been read.
type Reply struct {
	T      testing.TB
	Status int
	Header http.Header
	Body   string
}

// Masked returns the body as indented JSON, with what differs between runs replaced.
func (r Reply) Masked() string {
	r.T.Helper()
	var v any
	if err := json.Unmarshal([]byte(r.Body), &v); err != nil {
		r.T.Fatalf("the body is not JSON: %v\n%s", err, r.Body)
	}

	if m, ok := v.(map[string]any); ok && m["traceId"] != nil {
		m["traceId"] = "TRACE"
	}

	b, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		r.T.Fatal(err)
	}

	return string(b)
}

// Problem checks that the response is a complete problem, and returns it.
func (r Reply) Problem() api.Problem {
	r.T.Helper()
	if got := r.Header.Get("Content-Type"); got != "application/problem+json" {
		r.T.Errorf("the content type of a %d is %q", r.Status, got)
	}

	var p api.Problem
	d := json.NewDecoder(strings.NewReader(r.Body))
	d.DisallowUnknownFields()
	if err := d.Decode(&p); err != nil {
		r.T.Fatalf("not a problem: %v\n%s", err, r.Body)
	}

	if p.Status != r.Status || p.Type == "" || p.Title == "" || p.Code == "" || len(p.TraceID) != 32 ||
		!strings.HasPrefix(p.Instance, "/") {
		r.T.Errorf("the problem is incomplete: status %d, %s", r.Status, r.Body)
	}

	return p
}

// Want ends the test unless the response has the status.
func (r Reply) Want(status int) Reply {
	r.T.Helper()
	if r.Status != status {
		r.T.Fatalf("the status is %d, not %d: %s", r.Status, status, r.Body)
	}

	return r
}

// Decode returns the value of a JSON text, or ends the test.
func Decode[T any](t testing.TB, text string) T {
	t.Helper()
	var v T
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		t.Fatalf("cannot decode the JSON: %v\n%s", err, text)
	}

	return v
}

// CheckResponse checks what holds for every response, whatever the request was.
func CheckResponse(t *testing.T, r Reply) {
	t.Helper()
	if r.Status >= 500 {
		t.Fatalf("the server failed: %d %s", r.Status, r.Body)
	}

	if r.Status >= 400 {
		r.Problem()
	} else if r.Status < 300 && r.Body != "" && !json.Valid([]byte(r.Body)) &&
		!strings.HasPrefix(r.Header.Get("Content-Type"), "application/x-ndjson") {
		t.Fatalf("the response is not JSON: %s", r.Body)
	}
}

// JSON returns the body, which must be a JSON object.
func (r Reply) JSON() map[string]any {
	r.T.Helper()
	return Decode[map[string]any](r.T, r.Body)
}
