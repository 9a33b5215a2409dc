package harness

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"
)

// Token is the operator's token in all tests. Ask sends it, unless the headers have another.
const Token = "operator of the tests"

// web is the client of all tests. Its timeout turns a missing answer into a failure.
var web = &http.Client{Timeout: 70 * time.Second}

// Response is the answer of an HTTP server.
type Response struct {
	Status int
	Header http.Header
	Body   []byte
}

// String returns the whole answer, for failures.
func (a Response) String() string { return fmt.Sprintf("%d %v\n%s", a.Status, a.Header, a.Body) }

// Code returns the code of a problem, or an empty string.
func (a Response) Code() string {
	var p struct{ Code string }
	_ = json.Unmarshal(a.Body, &p) // no JSON, no code
	return p.Code
}

// Decode decodes the JSON body into v.
func (a Response) Decode(t testing.TB, v any) {
	t.Helper()
	if err := json.Unmarshal(a.Body, v); err != nil {
		t.Fatalf("%v in %s", err, a)
	}
}

// Request sends a request. The body may be empty. Headers have the form "Name: value".
func Request(ctx context.Context, method, url, body string, headers ...string) (Response, error) {
	var in io.Reader
	if body != "" {
		in = strings.NewReader(body)
	}

	r, err := http.NewRequestWithContext(ctx, method, url, in)
	if err != nil {
		return Response{}, err
	}
	if body != "" {
		r.Header.Set("Content-Type", "application/json")
	}

	r.Header.Set("Authorization", "Bearer "+Token)
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		r.Header.Set(name, value)
	}

	resp, err := web.Do(r)
	if err != nil {
		return Response{}, err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	return Response{resp.StatusCode, resp.Header, b}, err
}

// readyAt returns nil if the process with this operations port is ready, or else an error with the reason.
func readyAt(ctx context.Context, ops string) error {
	a, err := Request(ctx, http.MethodGet, ops+"/readyz", "")
	if err != nil {
		return err
	}
	if a.Status != http.StatusOK || strings.Contains(string(a.Body), `"waiting":true`) {
		return fmt.Errorf("not ready: %s", a.Body)
	}

	return nil
}
