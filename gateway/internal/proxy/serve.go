package proxy

import (
	"context"
	"errors"
	"net/http"
	"net/netip"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/http/auth"
	"github.com/cqrsflow/cqrsflow/internal/http/httpproblem"
	"github.com/cqrsflow/cqrsflow/internal/http/sse"
	"github.com/cqrsflow/cqrsflow/internal/http/trace"
	"github.com/cqrsflow/cqrsflow/internal/telemetry/tracing"
)

// call is a request on its way through the gateway.
type call struct {
	w *responseWriter
	// conn is the server's own ResponseWriter. http.MaxBytesReader needs it to close the connection if a body is too
	// large.
	conn   http.ResponseWriter
	r      *http.Request
	trace  trace.Context
	span   tracing.Span
	source netip.Addr
	began  time.Time
	route  *route
	caller auth.Caller
	// commandID is the Idempotency-Key, from the client or added by the gateway.
	commandID string
	// cancel ends the request early, as if the client had disconnected.
	cancel context.CancelFunc
	// slot is the request's share of the backend's concurrency limit.
	slot *slot
	// wantsStream is true for a request for server-sent events. streamBegan is when the stream began.
	wantsStream bool
	streamBegan time.Time
	// code is the code of the gateway's own problem, and err its cause. They are for the log.
	code string
	err  error
}

type callKey struct{}

func callOf(ctx context.Context) *call { return ctx.Value(callKey{}).(*call) }

// ServeHTTP rejects a request or forwards it.
func (g *Gateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c := &call{
		w:           &responseWriter{ResponseWriter: w},
		conn:        w,
		r:           r,
		trace:       trace.Of(r.Header),
		source:      g.cfg.Proxies.SourceOf(r),
		began:       g.cfg.Now(),
		wantsStream: sse.Requested(r),
	}
	c.span = c.trace.Begin(g.cfg.Tracer, r, "gateway")
	h := c.w.Header()
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cqrs-Trace-Id", c.trace.TraceID)
	h.Set("X-Request-Id", c.requestID())
	if r.TLS != nil {
		h.Set("Strict-Transport-Security", "max-age=31536000")
	}
	defer g.logRequest(c)
	defer func() {
		if p := recover(); p != nil {
			if err, ok := p.(error); ok && errors.Is(err, http.ErrAbortHandler) {
				c.err = err
				panic(p)
			}

			g.handlePanic(c, p)
		}
	}()
	if g.origins.CORS != nil {
		g.origins.CORS.HandlerFunc(c.w, r)
		if c.w.status != 0 { // it was a preflight
			return
		}
	}

	if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") && !c.wantsStream {
		g.compress(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { g.serve(c, w) }))(c.w, r)
	} else {
		g.serve(c, c.w)
	}

	if c.w.status == 0 { // as in net/http, a handler that writes nothing responds with 200
		c.w.WriteHeader(http.StatusOK)
	}
}

// serve writes to w, which may compress the response before it reaches c.w.
func (g *Gateway) serve(c *call, w http.ResponseWriter) {
	var original *http.Request
	if c.wantsStream {
		original = c.r.Clone(c.r.Context())
	}

	if err := g.admit(c, w); err != nil {
		g.fail(c, w, err)
		return
	}

	if c.wantsStream {
		g.serveStream(c, w, original)
		return
	}

	timeout := c.route.totalTimeout(c.r.Header)
	ctx := context.WithValue(c.r.Context(), callKey{}, c)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	stop := c.setDeadline(ctx, cancel, timeout)
	defer stop()
	g.forward(c, w)
}

// setDeadline makes the request end with ctx, which expires after timeout. The caller must call stop after the
// response.
func (c *call) setDeadline(ctx context.Context, cancel context.CancelFunc, timeout time.Duration) (stop func() bool) {
	c.r, c.cancel = c.r.WithContext(ctx), cancel
	// The server's write timeout may be shorter than the route's. If it cannot be changed, there is none.
	_ = http.NewResponseController(c.conn).SetWriteDeadline(time.Now().Add(timeout + writeGracePeriod))
	if b, ok := c.r.Body.(*body); ok && !b.complete.Load() {
		return b.interruptWhenDone(ctx, c.conn)
	}

	return func() bool { return false }
}

// writeGracePeriod is how long a client may take to read a response after the route's timeout.
const writeGracePeriod = 100 * time.Second

// admit finds the route and decides whether the request may use it.
func (g *Gateway) admit(c *call, w http.ResponseWriter) error {
	segments, hasEncodedSlash, err := segmentsOf(c.r.URL)
	if err != nil {
		return err
	}

	if c.route, err = g.router.find(c.r.Method, segments); err != nil {
		return err
	}
	if hasEncodedSlash && !c.route.EncodedSlash {
		return httpproblem.Malformed("The path must not contain an encoded slash.")
	}

	sites := g.origins.Sites
	if c.route.Pages {
		sites = g.sameOrigin
	}

	if err := sites.Check(c.r); err != nil {
		return httpproblem.CrossOrigin().Because(err)
	}

	if err := g.checkLimits(c, w, false /* byPrincipal */); err != nil {
		return err
	}

	if err := g.authenticate(c); err != nil {
		return err
	}

	if err := g.checkLimits(c, w, true /* byPrincipal */); err != nil {
		return err
	}

	if err := takeBody(c.conn, c.r, c.route.MaxBody, g.lineLimit(c, w)); err != nil {
		return err
	}

	g.prepare(c)
	return nil
}

// authenticate identifies the caller, and rejects callers who may not use the route.
func (g *Gateway) authenticate(c *call) error {
	// An open route needs the caller only to decide whether the header Cqrs-Tenant is passed on.
	if g.cfg.Unguarded || c.route.Open && c.r.Header.Get("Cqrs-Tenant") == "" {
		return nil
	}

	caller, err := g.cfg.Authenticator.Authenticate(c.r.Context(), c.r)
	if c.route.Open && err != nil {
		return nil
	}

	_, token, _ := strings.Cut(c.r.Header.Get("Authorization"), " ")
	switch {
	case errors.Is(err, auth.ErrUnauthenticated) && token != "":
		return tokenRejected().Because(err)
	case errors.Is(err, auth.ErrUnauthenticated), err == nil && caller.Kind == principal.Anonymous && !c.route.Open:
		return httpproblem.Unauthenticated().Because(err)
	case err != nil: // callers that cannot be identified are rejected
		return unavailable().Because(err)
	}

	c.caller = caller
	if len(c.route.Roles) > 0 && !slices.ContainsFunc(c.route.Roles, caller.OutsideTenant().Has) {
		return denied(c.route.Roles)
	}

	return nil
}

// prepare sets the header for the backend. It removes the headers that only the gateway may set.
func (g *Gateway) prepare(c *call) {
	h := c.r.Header
	tenant := []string{c.caller.Tenant}
	if c.caller.MayChooseTenant() {
		tenant = h.Values("Cqrs-Tenant")
	}

	removeInternalRequestHeaders(h)
	if len(tenant) > 0 && tenant[0] != "" { // so every backend can trust it
		h["Cqrs-Tenant"] = tenant
	}

	h.Set("Traceparent", c.trace.Parent)
	if !c.trace.Continued {
		h.Del("Tracestate")
	}
	if c.trace.RequestID != "" {
		h.Set("X-Request-Id", c.trace.RequestID)
	}

	c.commandID = h.Get("Idempotency-Key")
	if c.route.Command && len(h.Values("Idempotency-Key")) == 0 { // the backend rejects an empty key
		c.commandID = uuid.Must(uuid.NewV7()).String()
		h.Set("Idempotency-Key", c.commandID)
	}

	auth.WithoutOrigin(h)
}

// requestID returns the client's request ID, or the trace ID if there is none.
func (c *call) requestID() string {
	if c.trace.RequestID != "" {
		return c.trace.RequestID
	}

	return c.trace.TraceID
}

// fail responds with the problem in err.
func (g *Gateway) fail(c *call, w http.ResponseWriter, err error) {
	var p *problem
	if !errors.As(err, &p) {
		p = httpproblem.Internal().Because(err)
	}

	c.code, c.err = p.Code, err
	if c.w.status != 0 {
		panic(http.ErrAbortHandler) // the response has begun, and only a broken connection shows that it is incomplete
	}

	if (c.route == nil || c.route.Pages) && httpproblem.AcceptsHTML(c.r) {
		p.WritePage(w, c.r, c.trace.TraceID)
		return
	}

	p.Write(w, c.r, c.trace.TraceID)
}

func (g *Gateway) handlePanic(c *call, p any) {
	g.cfg.Logger.Error("request panicked", "method", c.r.Method, "path", c.r.URL.Path, "traceId", c.trace.TraceID,
		"panic", p, "stack", string(debug.Stack()))
	g.fail(c, c.w, httpproblem.Internal())
}
