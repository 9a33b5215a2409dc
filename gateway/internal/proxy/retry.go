package proxy

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

// retryDelays are the delays before a request is retried. They give a load balancer, such as a Kubernetes Service, time
// to notice that one of its processes has stopped.
var retryDelays = [...]time.Duration{
	100 * time.Millisecond, 300 * time.Millisecond, 900 * time.Millisecond,
	3 * time.Second,
}

// waitForRetry waits before a retry, and reports whether to retry. The first retry has the number 0.
//
// A request that was certainly not accepted gets only a few retries, because its client can safely send it again. A
// request that may have been accepted is retried until its timeout, because only the backend can provide the command's
// outcome.
func waitForRetry(ctx context.Context, retry int, maybeAccepted bool) bool {
	// The last delay is only for requests that may have been accepted. It is repeated as often as necessary.
	if retry >= len(retryDelays)-1 {
		if !maybeAccepted {
			return false
		}

		retry = len(retryDelays) - 1
	}

	return backoff.Sleep(ctx, retryDelays[retry]) == nil
}

// canRetry reports whether a request that failed with err may be sent again, because it is repeatable or certainly has
// not arrived.
func (c *call) canRetry(err error) bool {
	return c.isRepeatable() || notSent(err) && c.isBodyBuffered()
}

// isRepeatable reports whether a request may be sent again although it may have arrived. That is true if the request
// changes nothing, or is a command, which the backend deduplicates by its ID.
func (c *call) isRepeatable() bool {
	return (isSafeMethod(c.r.Method) || c.route.Command) && c.isBodyBuffered()
}

// isBodyBuffered reports whether the gateway has the whole body, which it needs to send a request again.
func (c *call) isBodyBuffered() bool {
	b, hasBody := c.r.Body.(*body)
	return !hasBody || b.buffered != nil
}

// withoutTransportRetries changes r so that http.Transport does not retry it if it could change something.
//
// If a reused connection breaks, the transport silently sends a request without a body again if it has an idempotency
// key, although the backend may ignore such keys. The transport recognizes only the canonical spelling of the header's
// name, whereas the case makes no difference to servers.
func withoutTransportRetries(r *http.Request) *http.Request {
	if r.Body != nil || isSafeMethod(r.Method) {
		return r
	}

	r.Header = r.Header.Clone()
	for _, name := range []string{"Idempotency-Key", "X-Idempotency-Key"} {
		if values, ok := r.Header[name]; ok {
			delete(r.Header, name)
			r.Header[strings.ToLower(name)] = values
		}
	}

	return r
}

// cloneForRetry returns a copy of the request whose body starts from the beginning. The header is copied because the
// previous attempt may still be reading it.
func (c *call) cloneForRetry(r *http.Request) *http.Request {
	r = r.WithContext(r.Context())
	r.Header = r.Header.Clone()
	if b, ok := c.r.Body.(*body); ok {
		r.Body = io.NopCloser(bytes.NewReader(b.buffered))
	}

	return r
}
