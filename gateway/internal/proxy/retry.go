package proxy

import (
	"bytes"
	"context"
	"io"
	"net/http"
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

// canRetry reports whether a request that failed with err may be sent again. That is true if the request certainly has
// not arrived, changes nothing, or is a command, which the backend deduplicates by its ID. In each case, the whole
// body must have been buffered, because it has to be sent again.
func (c *call) canRetry(err error) bool {
	if b, ok := c.r.Body.(*body); ok && b.buffered == nil {
		return false
	}

	return notSent(err) || isSafeMethod(c.r.Method) || c.route.Command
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
