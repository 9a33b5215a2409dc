package harness

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// Token is the operator's token in all tests. Request sends it, unless the caller passes an Authorization header.
const Token = "operator of the tests"

// Operator is the name that commands claim, and that Request sends together with Token.
const Operator = "on-call"

// httpClient is the client of all tests. Its timeout turns a missing response into a failure.
var httpClient = &http.Client{Timeout: 70 * time.Second}

// Response is the response of an HTTP server.
type Response struct {
	Status int
	Header http.Header
	Body   []byte
}

// String returns the whole response, for failure messages.
func (r Response) String() string { return fmt.Sprintf("%d %v\n%s", r.Status, r.Header, r.Body) }

// Code returns the error code of a problem response, or an empty string for any other response.
func (r Response) Code() string {
	var p struct{ Code string }
	_ = json.Unmarshal(r.Body, &p) // a body that is not JSON has no code
	return p.Code
}

// Decode decodes the JSON body into v.
func (r Response) Decode(t testing.TB, v any) {
	t.Helper()
	if err := json.Unmarshal(r.Body, v); err != nil {
		t.Fatalf("%v in %s", err, r)
	}
}

// Request sends a request. The body may be empty. Headers have the form "Name: value".
func Request(ctx context.Context, method, url, body string, headers ...string) (Response, error) {
	var bodyReader io.Reader
	if body != "" {
		bodyReader = strings.NewReader(body)
	}

	request, err := http.NewRequestWithContext(ctx, method, url, bodyReader)
	if err != nil {
		return Response{}, err
	}
	if body != "" {
		request.Header.Set("Content-Type", "application/json")
	}

	if !slices.ContainsFunc(headers, func(h string) bool { return strings.HasPrefix(h, "Authorization: ") }) {
		request.Header.Set("Authorization", "Bearer "+Token)
		request.Header.Set(jobs.AuthorHeader, Operator)
	}

	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		request.Header.Set(name, value)
	}

	resp, err := httpClient.Do(request)
	if err != nil {
		return Response{}, err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	return Response{Status: resp.StatusCode, Header: resp.Header, Body: b}, err
}

// checkReady returns nil if the process with this operations URL is ready. Otherwise its error contains the reason.
func checkReady(ctx context.Context, ops string) error {
	resp, err := Request(ctx, http.MethodGet, ops+"/readyz", "")
	if err != nil {
		return err
	}
	if resp.Status != http.StatusOK || strings.Contains(string(resp.Body), `"waiting":true`) {
		return fmt.Errorf("not ready: %s", resp.Body)
	}

	return nil
}
