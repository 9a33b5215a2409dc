package proxy

import (
	"cmp"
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
	"github.com/cqrsflow/cqrsflow/internal/access/authn"
	"github.com/cqrsflow/cqrsflow/internal/base/tracing"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/httpserver"
)

// call is a request on its way through the gateway.
type call struct {
	w *api.ResponseRecorder
	// conn is the server's own ResponseWriter. http.MaxBytesReader needs it to close the connection if a body is too
	// large.
	conn  http.ResponseWriter
	r     *http.Request
	trace api.Trace
	span  tracing.Span
	// source is the client's address. It is the zero Addr if the address is unknown.
	source netip.Addr
	// forwarded is the URL that the client has requested.
	forwarded api.Forwarded
	// cors holds the CORS headers until the response is sent, so that no backend can change them.
	cors  api.ResponseBuffer
	began time.Time
	// route is nil until the router has found it. caller is anonymous until the request has been authenticated.
	route  *route
	caller authn.Caller
	// commandID is the Idempotency-Key, from the client or added by the gateway.
	commandID string
	// cancel ends the request early, as if the client had disconnected.
	cancel context.CancelFunc
	// slot is the request's share of the backend's concurrency limit.
	slot *slot
	// handshake is nil unless the request is for a WebSocket.
	handshake *handshake
	// wantsStream is true for a request for server-sent events or a WebSocket. streamBegan is when the stream began.
	wantsStream bool
	streamBegan time.Time
	// code is the code of the gateway's own problem, and err its cause. They are for the log.
	code string
	err  error
}

// callKey is the context key of the *call.
type callKey struct{}

// callOf returns the call that a context belongs to. It panics if there is none.
func callOf(ctx context.Context) *call { return ctx.Value(callKey{}).(*call) }

// ServeHTTP rejects a request or forwards it.
func (g *Gateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	call := &call{
		w:         &api.ResponseRecorder{ResponseWriter: w},
		conn:      w,
		r:         r,
		trace:     api.TraceOf(r.Header),
		source:    g.cfg.Proxies.SourceOf(r),
		forwarded: g.forwardedOf(r),
		began:     time.Now(),
		handshake: takeHandshake(r),
	}
	call.w.Filter = call.finishResponseHeader
	r.Host = call.forwarded.Host // for the origin check, and for backends in this process
	call.wantsStream = call.handshake != nil || api.AcceptsEvents(r)
	call.span = call.trace.Begin(g.cfg.Tracer, r, "gateway")
	header := call.w.Header()
	header.Set("X-Content-Type-Options", "nosniff")
	header.Set("Cqrs-Trace-Id", call.trace.TraceID)
	header.Set("X-Request-Id", call.requestID())
	if call.forwarded.Proto == "https" {
		header.Set("Strict-Transport-Security", "max-age=31536000")
	}
	defer g.logRequest(call)
	defer func() {
		if recovered := recover(); recovered != nil {
			if err, ok := recovered.(error); ok && errors.Is(err, http.ErrAbortHandler) {
				call.err = err
				panic(recovered)
			}

			g.handlePanic(call, recovered)
		}
	}()
	if g.origins.CORS != nil {
		g.origins.CORS.HandlerFunc(&call.cors, r)
		if call.cors.Status != 0 { // the CORS handler has responded to a preflight request
			call.w.WriteHeader(call.cors.Status)
			return
		}
	}

	if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") && !call.wantsStream {
		g.compress(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { g.serve(call, w) }))(call.w, r)
	} else {
		g.serve(call, call.w)
	}

	if call.w.Status == 0 { // as in net/http, a handler that writes nothing responds with 200
		call.w.WriteHeader(http.StatusOK)
	}
}

// forwardedOf returns the URL that the client has requested. The request for a part of a composite route does not come
// from a proxy, so it inherits the URL from the call of that route.
func (g *Gateway) forwardedOf(r *http.Request) api.Forwarded {
	if parent, ok := r.Context().Value(callKey{}).(*call); ok {
		return parent.forwarded
	}

	return g.cfg.Proxies.ForwardedOf(r)
}

// serve writes to w, which may compress the response before it reaches call.w.
func (g *Gateway) serve(call *call, w http.ResponseWriter) {
	// A stream is authenticated again while it is open. That needs the header as it is before admit changes it.
	var original *http.Request
	if call.wantsStream {
		original = call.r.Clone(call.r.Context())
	}

	if err := g.admit(call, w); err != nil {
		g.fail(call, w, err)
		return
	}

	if call.wantsStream {
		g.serveStream(call, w, original)
		return
	}

	timeout := call.route.totalTimeout(call.r.Header)
	ctx := context.WithValue(call.r.Context(), callKey{}, call)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	stop := call.setDeadline(ctx, cancel, timeout)
	defer stop()
	g.forward(call, w)
}

// setDeadline makes the request end with ctx, which expires after timeout. The caller must call stop after the
// response.
func (c *call) setDeadline(ctx context.Context, cancel context.CancelFunc, timeout time.Duration) (stop func() bool) {
	c.r, c.cancel = c.r.WithContext(ctx), cancel
	// The server's write timeout may be shorter than the route's. An error means that the writer has no deadline.
	_ = http.NewResponseController(c.conn).SetWriteDeadline(time.Now().Add(timeout + writeGracePeriod))
	if b, ok := c.r.Body.(*body); ok && !b.complete.Load() {
		return b.interruptWhenDone(ctx, c.conn)
	}

	return func() bool { return false }
}

// writeGracePeriod is how long a client may take to read a response after the route's timeout.
const writeGracePeriod = 100 * time.Second

// admit finds the route and decides whether the request may use it.
func (g *Gateway) admit(call *call, w http.ResponseWriter) error {
	segments, hasEncodedSlash, err := segmentsOf(call.r.URL)
	if err != nil {
		return err
	}

	if call.route, err = g.router.find(call.r.Method, segments); err != nil {
		return err
	}
	if hasEncodedSlash && !call.route.EncodedSlash {
		return api.NewProblem(api.CodeMalformed, "The path must not contain an encoded slash.")
	}

	if err := call.route.checkLookalikes(call.r.Method, segments); err != nil {
		return err
	}

	if err := call.checkHandshake(); err != nil {
		return err
	}

	if err := g.checkOrigin(call); err != nil {
		return api.CrossOrigin().Because(err)
	}

	if err := g.checkLimits(call, w, false /* byPrincipal */); err != nil {
		return err
	}

	if err := g.authenticate(call); err != nil {
		return err
	}

	if err := g.checkLimits(call, w, true /* byPrincipal */); err != nil {
		return err
	}

	if err := takeBody(call.conn, call.r, call.route.MaxBody, g.lineLimit(call, w)); err != nil {
		return err
	}

	g.prepare(call)
	return nil
}

// checkOrigin returns an error if a page of an untrusted site sends a request that could change something.
func (g *Gateway) checkOrigin(call *call) error {
	r := call.r
	// The checks admit every GET request. But a WebSocket can change data, and browsers do not apply CORS to it.
	if call.handshake != nil {
		r = new(*r)
		r.Method = http.MethodPost
	}

	switch {
	case call.route.Public:
		return nil
	case call.route.Pages:
		return g.sameOrigin.Check(r)
	default:
		return g.origins.Sites.Check(r)
	}
}

// authenticate identifies the caller, and rejects callers who may not use the route.
func (g *Gateway) authenticate(call *call) error {
	// Authentication is skipped if its result is not needed.
	// An open route needs the caller only to decide whether the header Cqrs-Tenant is passed on.
	if g.cfg.Unguarded || call.route.Public || call.route.Open && call.r.Header.Get("Cqrs-Tenant") == "" {
		return nil
	}

	caller, err := g.cfg.Authenticator.Authenticate(call.r.Context(), call.r)
	if call.route.Open && err != nil {
		return nil
	}

	isVisitor := err == nil && caller.Kind == principal.Anonymous // according to the application's own login
	if call.route.OptionalLogin && (isVisitor || errors.Is(err, authn.ErrNoCredentials)) {
		return nil
	}

	_, token, _ := strings.Cut(call.r.Header.Get("Authorization"), " ")
	switch {
	case errors.Is(err, authn.ErrUnauthenticated) && token != "":
		return tokenRejected(err)
	case errors.Is(err, authn.ErrUnauthenticated), isVisitor && !call.route.Open:
		return api.Unauthenticated(err)
	case err != nil: // callers that cannot be identified are rejected
		return api.Unavailable("The caller cannot be authenticated at present; nothing was done.").Because(err)
	}

	call.caller = caller
	if len(call.route.Roles) > 0 && !slices.ContainsFunc(call.route.Roles, caller.OutsideTenant().Has) {
		return denied(call.route.Roles)
	}

	return nil
}

// prepare sets the header for the backend. It removes the headers that only the gateway may set.
func (g *Gateway) prepare(call *call) {
	header := call.r.Header
	tenant := []string{call.caller.Tenant}
	if call.caller.MayChooseTenant() {
		tenant = header.Values("Cqrs-Tenant")
	}

	removeInternalRequestHeaders(header, call.route.Public)
	if len(tenant) > 0 && tenant[0] != "" { // the caller may use this tenant, so backends can trust the header
		header["Cqrs-Tenant"] = tenant
	}

	header.Set("Traceparent", call.trace.Parent)
	if !call.trace.Continued {
		header.Del("Tracestate")
	}
	if call.trace.RequestID != "" {
		header.Set("X-Request-Id", call.trace.RequestID)
	}

	call.commandID = header.Get("Idempotency-Key")
	// Only a missing key is generated. An empty key is passed on, and the backend rejects it.
	if call.route.Command && len(header.Values("Idempotency-Key")) == 0 {
		call.commandID = uuid.Must(uuid.NewV7()).String()
		header.Set("Idempotency-Key", call.commandID)
		header.Set(api.GeneratedKeyHeader, "true")
	}

	if !call.route.Public {
		httpserver.WithoutOrigin(header)
	}
}

// requestID returns the client's request ID, or the trace ID if there is none.
func (c *call) requestID() string { return cmp.Or(c.trace.RequestID, c.trace.TraceID) }

// fail responds with the problem in err.
func (g *Gateway) fail(call *call, w http.ResponseWriter, err error) {
	var p *api.Problem
	if !errors.As(err, &p) {
		p = api.InternalError().Because(err)
	}

	call.code, call.err = p.Code, err
	if call.w.Status != 0 {
		panic(http.ErrAbortHandler) // the response has begun, and only a broken connection shows that it is incomplete
	}

	if (call.route == nil || call.route.Pages) && api.AcceptsHTML(call.r) {
		p.WritePage(w, call.r, call.trace.TraceID)
		return
	}

	p.Write(w, call.r, call.trace.TraceID)
}

// handlePanic logs a panic with its stack, and responds with an internal error.
func (g *Gateway) handlePanic(c *call, recovered any) {
	g.cfg.Logger.Error("request panicked", "method", c.r.Method, "path", c.r.URL.Path, "traceId", c.trace.TraceID,
		"panic", recovered, "stack", string(debug.Stack()))
	g.fail(c, c.w, api.InternalError())
}
