package proxy

import (
	"cmp"
	"context"
	"errors"
	"io"
	"mime"
	"net"
	"net/http"
	"net/http/httptrace"

	"github.com/cqrsflow/cqrsflow/internal/http/httpproblem"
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
	// errRetryRejected means that a process has rejected a retried command with 503. Another process may have accepted
	// an earlier attempt, so the client must not see that 503, which would mean that nothing has changed.
	errRetryRejected = errors.New("the backend has rejected the retried command")
)

// RoundTrip sends a request to the backend. If there is no response, it retries requests for which that is safe. A
// proxy's error page about an unavailable backend counts as no response.
func (u *upstream) RoundTrip(r *http.Request) (*http.Response, error) {
	call := callOf(r.Context())
	var lastSentErr error // the error of the last attempt that may have arrived
	for attempt := 0; ; attempt++ {
		resp, err := u.route.backend.transport.RoundTrip(r.WithContext(finalResponsesOnly{r.Context()}))
		switch {
		case err == nil && isProxyError(resp):
			err = errForeignResponse
		case err == nil && lastSentErr != nil && call.route.Command && resp.StatusCode == http.StatusServiceUnavailable:
			err = errRetryRejected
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

// isProxyError reports whether the response is a proxy's error page about an unavailable backend. Errors of the backend
// itself are problem documents.
func isProxyError(resp *http.Response) bool {
	return resp.StatusCode >= http.StatusBadGateway && resp.StatusCode <= http.StatusGatewayTimeout &&
		!isProblem(resp.Header)
}

// isProblem reports whether the header belongs to a problem document (RFC 9457).
func isProblem(h http.Header) bool {
	t, _, err := mime.ParseMediaType(h.Get("Content-Type"))
	return err == nil && t == httpproblem.ContentType
}

// notSent reports whether an attempt has certainly not been accepted, because it did not reach a backend, or because
// the backend rejected it.
func notSent(err error) bool {
	var op *net.OpError
	return errors.Is(err, errRetryRejected) || errors.As(err, &op) && op.Op == "dial"
}
