package proxy

import (
	"context"
	"net/http"
	"time"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/http/httpproblem"
	"github.com/cqrsflow/cqrsflow/internal/http/sse"
)

// serveStream forwards a request for server-sent events, within the limits of Config.Streams. Once the backend responds
// with a stream, the route's timeout and the backend's concurrency limit no longer apply. original is the request
// before the gateway changed its header.
func (g *Gateway) serveStream(c *call, w http.ResponseWriter, original *http.Request) {
	if c.route.Parts != nil {
		g.fail(c, w, httpproblem.New(http.StatusNotAcceptable, "not_acceptable", "Not acceptable",
			"A composite route cannot be a live query; its parts can."))
		return
	}

	ctx, end := context.WithCancelCause(context.WithValue(c.r.Context(), callKey{}, c))
	cancel := func() { end(nil) }
	defer cancel()
	timeout := c.route.totalTimeout(c.r.Header)
	timer := time.AfterFunc(timeout, func() { end(context.DeadlineExceeded) })
	defer timer.Stop()
	stop := c.setDeadline(ctx, cancel, timeout)
	defer stop()
	r := sse.Request{Request: c.r, Caller: c.caller.Principal, TraceID: c.trace.TraceID, Began: func() {
		timer.Stop()
		c.slot.release()
		c.streamBegan = g.cfg.Now()
	}}
	if c.caller.Kind != principal.Anonymous {
		r.Authenticate = func(ctx context.Context) (principal.Principal, error) {
			caller, err := g.cfg.Authenticator.Authenticate(ctx, original.WithContext(ctx))
			return caller.Principal, err
		}
	}

	forward := func(ctx context.Context, w http.ResponseWriter) {
		c.r = c.r.WithContext(ctx)
		g.forward(c, w)
	}
	if p := g.cfg.Streams.Serve(w, r, forward); p != nil {
		g.fail(c, w, p)
	}
}

// streamBuffers are small, because a stream keeps its buffer while it is open.
type streamBuffers struct{}

func (streamBuffers) Get() []byte { return make([]byte, 4<<10) }
func (streamBuffers) Put([]byte)  {}
