package proxy

import (
	"context"
	"net/http"
	"time"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/sse"
)

// serveStream forwards a request for server-sent events or a WebSocket, within the limits of Config.Streams. Once the
// backend responds with a stream, the route's timeout and the backend's concurrency limit no longer apply. The original
// request is a copy from before the gateway changed its header.
func (g *Gateway) serveStream(call *call, w http.ResponseWriter, original *http.Request) {
	if call.route.Parts != nil {
		g.fail(call, w, api.CustomProblem(http.StatusNotAcceptable, "not_acceptable", "Not acceptable",
			"A composite route cannot be a live query; its parts can."))
		return
	}

	ctx, cancelWithCause := context.WithCancelCause(context.WithValue(call.r.Context(), callKey{}, call))
	cancel := func() { cancelWithCause(nil) }
	defer cancel()
	timeout := call.route.totalTimeout(call.r.Header)
	// Unlike the deadline of a context, a timer can be stopped when the stream begins.
	timer := time.AfterFunc(timeout, func() { cancelWithCause(context.DeadlineExceeded) })
	defer timer.Stop()
	stop := call.setDeadline(ctx, cancel, timeout)
	defer stop()
	streamRequest := sse.Request{
		Request: call.r,
		Caller:  call.caller.Principal,
		TraceID: call.trace.TraceID,
		Began: func() {
			timer.Stop()
			call.slot.release()
			call.streamBegan = time.Now()
			if call.handshake != nil { // ReverseProxy writes this status directly to the connection
				call.w.Status = http.StatusSwitchingProtocols
			}
		},
	}
	if call.caller.Kind != principal.Anonymous {
		streamRequest.Authenticate = func(ctx context.Context) (principal.Principal, error) {
			caller, err := g.cfg.Authenticator.Authenticate(ctx, original.WithContext(ctx))
			return caller.Principal, err
		}
	}

	forward := func(ctx context.Context, w http.ResponseWriter) {
		call.r = call.r.WithContext(ctx)
		g.forward(call, w)
	}
	if p := g.cfg.Streams.Serve(w, streamRequest, forward); p != nil {
		g.fail(call, w, p)
	}
}

// streamBufferSize is small, because a stream keeps its buffer while it is open.
const streamBufferSize = 4 << 10

// streamBuffers provides the buffers through which streams are copied. They are not reused.
type streamBuffers struct{}

func (streamBuffers) Get() []byte { return make([]byte, streamBufferSize) }
func (streamBuffers) Put([]byte)  {}
