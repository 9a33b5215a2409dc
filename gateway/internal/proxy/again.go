package proxy

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

// pauses are the pauses before a harmless request is sent again. In the meantime, a load balancer in front of several
// processes, such as a Kubernetes Service, notices that one of them has gone.
var pauses = [...]time.Duration{100 * time.Millisecond, 300 * time.Millisecond, 900 * time.Millisecond, 3 * time.Second}

// pause waits before the nth repetition, counted from 0, and reports whether there is one. A request that has certainly
// not been accepted is soon given up, and its client learns that it can try again. One that may have been accepted is
// repeated until its time is over, because only the backend knows the outcome of the command that the client is waiting
// for.
func pause(ctx context.Context, n int, taken bool) bool {
	if n >= len(pauses)-1 {
		if !taken {
			return false
		}

		n = len(pauses) - 1
	}

	return backoff.Sleep(ctx, pauses[n]) == nil
}

// harmless reports whether a request that ended with err may be sent again: it has certainly not arrived, changes
// nothing, or is a command, which the backend recognizes by its ID. Its whole body must have been buffered.
func (c *call) harmless(err error) bool {
	if b, ok := c.r.Body.(*body); ok && b.text == nil {
		return false
	}

	return notSent(err) || safe(c.r.Method) || c.route.Command
}

// again returns the request with its body from the beginning, and with a copy of its header, because the last attempt
// may still be reading the original.
func (c *call) again(r *http.Request) *http.Request {
	r = r.WithContext(r.Context())
	r.Header = r.Header.Clone()
	if b, ok := c.r.Body.(*body); ok {
		r.Body = io.NopCloser(bytes.NewReader(b.text))
	}

	return r
}
