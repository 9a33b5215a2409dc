package proxy

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"mime"
	"net"
	"net/http"
	"net/http/httptrace"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// upstream sends the requests of a route to its backend.
type upstream struct {
	gateway *Gateway
	route   *route
}

var (
	// errForeignResponse means that the response does not come from the backend. It is, for example, the error page of
	// a proxy.
	errForeignResponse = errors.New("the response does not come from the backend")
	// errRetryRejected means that a process has rejected a retried command with 429 or 503. Another process may have
	// accepted an earlier attempt, so the client must not see that status, which would mean that nothing has changed.
	errRetryRejected = errors.New("the backend has rejected the retried command")
)

// RoundTrip sends a request to the backend. If there is no response, it retries requests for which that is safe. A
// proxy's error page about an unavailable role of cqrsflow counts as no response.
func (u *upstream) RoundTrip(r *http.Request) (*http.Response, error) {
	call := callOf(r.Context())
	pool := u.route.backend.pool
	if !call.isRepeatable() {
		pool = u.route.backend.freshPool
	}

	var lastSentErr error // the error of the last attempt that may have arrived
	for attempt := 0; ; attempt++ {
		resp, err := pool.RoundTrip(withoutTransportRetries(r.WithContext(finalResponsesOnly{r.Context()})))
		repeatsCommand := lastSentErr != nil && call.route.Command
		switch {
		case err == nil && u.route.isForeignError(resp) && isGatewayError(resp):
			err = errForeignResponse
		case err == nil && repeatsCommand && isTemporaryRejection(resp):
			err = errRetryRejected
		case err == nil && repeatsCommand && u.route.backend.Trusted && lacksOutcome(resp):
			discard(resp)
			return nil, lastSentErr
		case err == nil:
			return resp, nil
		}

		if resp != nil {
			discard(resp)
		}
		if !notSent(err) {
			lastSentErr = err
		}

		maybeAccepted := lastSentErr != nil && call.route.Command
		if r.Context().Err() != nil || !call.canRetry(err) || !waitForRetry(r.Context(), attempt, maybeAccepted) {
			return nil, cmp.Or(lastSentErr, err)
		}

		r = call.cloneForRetry(r)
		if maybeAccepted { // the key is no longer unused
			r.Header.Del(api.GeneratedKeyHeader)
		}

		u.gateway.signRequest(call, r) // the signature of the last attempt may have expired
	}
}

// finalResponsesOnly is a context that hides informational responses (1xx) from ReverseProxy. ReverseProxy would
// forward them, and then drop every header that the gateway has set.
type finalResponsesOnly struct{ context.Context }

// Value hides the ClientTrace with which ReverseProxy listens for informational responses.
func (f finalResponsesOnly) Value(key any) any {
	v := f.Context.Value(key)
	if _, isClientTrace := v.(*httptrace.ClientTrace); isClientTrace {
		return nil
	}

	return v
}

// discard reads an unwanted response, so that the connection can be reused. It gives up on a long body.
func discard(resp *http.Response) {
	const maxBytes = 4 << 10
	_, _ = io.CopyN(io.Discard, resp.Body, maxBytes)
	_ = resp.Body.Close()
}

// isForeignError reports whether the response is the error page of a proxy between the gateway and one of cqrsflow's
// roles. The errors of a role are problem documents or, for a custom route, at least have a trace ID. The responses of
// other backends cannot be told from those of a proxy, so they all count as the backend's own.
func (rt *route) isForeignError(resp *http.Response) bool {
	isFromRole := isProblem(resp.Header) || resp.Header.Get("Cqrs-Trace-Id") != ""
	return rt.backend.Trusted && resp.StatusCode >= http.StatusInternalServerError && !isFromRole
}

// isGatewayError reports whether the status is 502, 503 or 504, with which proxies report an unavailable server.
func isGatewayError(resp *http.Response) bool {
	return resp.StatusCode >= http.StatusBadGateway && resp.StatusCode <= http.StatusGatewayTimeout
}

// isTemporaryRejection reports whether the backend asks the client to send the request again later.
func isTemporaryRejection(resp *http.Response) bool {
	return resp.StatusCode == http.StatusServiceUnavailable || resp.StatusCode == http.StatusTooManyRequests
}

// lacksOutcome reports whether the role "api" has refused a command that no processor has seen, for example in
// cqrsflow.Prepare. Such a response says nothing about earlier attempts, because only the processor recognizes
// repetitions. The body of the response stays readable.
func lacksOutcome(resp *http.Response) bool {
	if !isProblem(resp.Header) {
		return false
	}

	document, err := io.ReadAll(resp.Body)
	_ = resp.Body.Close()
	resp.Body = io.NopCloser(bytes.NewReader(document))

	var members struct {
		Outcome string `json:"outcome"`
		// Accepted is set if the command was accepted, and a command that it has caused was rejected.
		Accepted json.RawMessage `json:"accepted"`
	}
	if err != nil || json.Unmarshal(document, &members) != nil {
		return true
	}

	return members.Outcome == "" && members.Accepted == nil
}

// isProblem reports whether the header belongs to a problem document (RFC 9457).
func isProblem(h http.Header) bool {
	t, _, err := mime.ParseMediaType(h.Get("Content-Type"))
	return err == nil && t == api.ProblemContentType
}

// notSent reports whether an attempt has certainly not been accepted, because it did not reach a backend, or because
// the backend rejected it.
func notSent(err error) bool {
	var op *net.OpError
	return errors.Is(err, errRetryRejected) || errors.As(err, &op) && op.Op == "dial"
}
