package proxy

import (
	"context"
	"net/http"
	"time"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/http/httpproblem"
	"github.com/cqrsflow/cqrsflow/internal/http/sse"
)

// serveStream forwards a request that asks for server-sent events. Config.Streams limits it. Once the backend responds
// with a stream, the route's timeout and the backend's concurrency limit no longer do. sent is the request before the
// gateway changed its header.
func (g *Gateway) serveStream(c *call, w http.ResponseWriter, sent *http.Request) {
	if c.route.Parts != nil {
		g.fail(c, w, httpproblem.New(http.StatusNotAcceptable, "not_acceptable", "Not acceptable",
			"A composite route cannot be a live query; its parts can."))
		return
	}

	ctx, end := context.WithCancelCause(context.WithValue(c.r.Context(), callKey{}, c))
	cancel := func() { end(nil) }
	defer cancel()
	patience := c.route.patience(c.r.Header)
	late := time.AfterFunc(patience, func() { end(context.DeadlineExceeded) })
	defer late.Stop()
	defer c.bound(ctx, cancel, patience)()
	r := sse.Request{Request: c.r, Caller: c.caller.Principal, TraceID: c.trace.TraceID, Began: func() {
		late.Stop()
		c.slot.leave()
		c.streamed = g.cfg.Now()
	}}
	if c.caller.Kind != principal.Anonymous {
		r.Authenticate = func(ctx context.Context) (principal.Principal, error) {
			caller, err := g.cfg.Authenticator.Authenticate(ctx, sent.WithContext(ctx))
			return caller.Principal, err
		}
	}

	if p := g.cfg.Streams.Serve(w, r, func(ctx context.Context, w http.ResponseWriter) {
		c.r = c.r.WithContext(ctx)
		g.forward(c, w)
	}); p != nil {
		g.fail(c, w, p)
	}
}

// streamBuffers are small, because a stream keeps its buffer while it is open.
type streamBuffers struct{}

func (streamBuffers) Get() []byte { return make([]byte, 4<<10) }
func (streamBuffers) Put([]byte)  {}
