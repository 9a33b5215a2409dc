package proxy

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access/authn"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// forward sends the request to the backend of its route. A composite route has no backend. Each of its parts is
// a separate request, which passes through the gateway again.
func (g *Gateway) forward(call *call, w http.ResponseWriter) {
	if call.route.Parts != nil { // each part takes a slot at its own backend
		if p := call.route.composite().Serve(w, call.inProcessRequest(), g); p != nil {
			g.fail(call, w, p)
		}

		return
	}

	target := call.route.backend
	var err error
	call.slot, err = g.acquireSlot(call, target)
	if err != nil {
		g.fail(call, w, err)
		return
	}
	defer call.slot.release()
	if target.Handler != nil {
		target.Handler.ServeHTTP(w, call.inProcessRequest())
		return
	}

	proxy := call.route.proxy
	if call.wantsStream {
		// Change a copy, because all requests of the route share the proxy.
		proxy = new(*proxy)
		proxy.BufferPool = streamBuffers{}
	}

	proxy.ServeHTTP(w, call.r)
}

// inProcessRequest returns the request for a handler in this process. Its RemoteAddr is the client's address, and its
// context contains the caller.
func (c *call) inProcessRequest() *http.Request {
	ctx := principal.NewContext(c.r.Context(), c.caller.Principal)
	r := c.r.WithContext(authn.WithAuthenticated(ctx, c.caller.Principal))
	if c.source.IsValid() {
		r.RemoteAddr = netip.AddrPortFrom(c.source, 0).String()
	}

	c.forwarded.SetHeaders(r.Header)
	return r
}

// newReverseProxy returns the handler that forwards a route's requests to other hosts.
func (g *Gateway) newReverseProxy(rt *route) *httputil.ReverseProxy {
	return &httputil.ReverseProxy{
		Transport: &upstream{gateway: g, route: rt},
		Rewrite: func(pr *httputil.ProxyRequest) {
			pr.Out.URL.Scheme = rt.backend.url.Scheme
			pr.Out.URL.Host = rt.backend.url.Host
			pr.Out.URL.RawQuery = pr.In.URL.RawQuery // unchanged, because only the backend interprets it
			rt.backend.rewritePath(pr.Out.URL)
			g.setOutboundHeaders(callOf(pr.In.Context()), pr.Out)
		},
		ModifyResponse: rt.filterResponse,
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) {
			call := callOf(r.Context())
			g.fail(call, w, call.upstreamProblem(err))
		},
		BufferPool: buffers{},
		// Errors while a body is copied are logged with the request.
		ErrorLog: slog.NewLogLogger(g.cfg.Logger.Handler(), slog.LevelDebug),
	}
}

// setOutboundHeaders sets the header for a server on another host. ReverseProxy has removed the hop-by-hop headers.
func (g *Gateway) setOutboundHeaders(call *call, out *http.Request) {
	out.Host = "" // the backend's own host
	header := out.Header
	header.Del("Connection")
	header.Del("Upgrade")
	if call.handshake != nil {
		call.handshake.setHeaders(header)
	}

	if call.source.IsValid() {
		header.Set("X-Forwarded-For", call.source.String())
	}

	call.forwarded.SetHeaders(header)
	if call.route.backend.StripPrefix != "" {
		header.Set("X-Forwarded-Prefix", call.mount().publicPrefix)
	}

	// An untrusted backend must not receive credentials with which it could act as the caller.
	if !call.route.backend.Trusted {
		if !call.route.ForwardToken {
			header.Del("Authorization")
		}

		removeOwnCookies(header)
	}

	call.route.backend.setSecretHeaders(header)
	g.signRequest(call, out)
}

// cookiePrefix is the name prefix of cqrsflow's cookies. The console's cookie contains the user's tokens.
const cookiePrefix = "__Host-cqrsflow-"

// removeOwnCookies removes cqrsflow's cookies from a request. It does not use http.Request.Cookies, which would drop
// other cookies that browsers and most frameworks accept, such as those with JSON as their value.
func removeOwnCookies(header http.Header) {
	var kept []string
	for cookie := range strings.SplitSeq(strings.Join(header["Cookie"], ";"), ";") {
		cookie = strings.TrimSpace(cookie)
		if cookie != "" && !strings.Contains(cookie, cookiePrefix) {
			kept = append(kept, cookie)
		}
	}

	header.Del("Cookie")
	if len(kept) > 0 {
		header.Set("Cookie", strings.Join(kept, "; "))
	}
}

// filterResponse rejects the error pages of proxies in front of cqrsflow's roles, and removes headers that the gateway
// sets itself.
func (rt *route) filterResponse(resp *http.Response) error {
	if rt.isForeignError(resp) {
		return errForeignResponse
	}

	call := callOf(resp.Request.Context())
	if resp.Header["Content-Type"] == nil { // Otherwise net/http would guess a type, which could be text/html.
		call.w.Header()["Content-Type"] = nil
	}

	gatewayHeaders := []string{"Cqrs-Trace-Id", "X-Request-Id", "X-Content-Type-Options", "Strict-Transport-Security"}
	for _, name := range gatewayHeaders {
		resp.Header.Del(name)
	}

	if !rt.backend.Trusted {
		resp.Header["Set-Cookie"] = slices.DeleteFunc(resp.Header["Set-Cookie"], func(c string) bool {
			return strings.HasPrefix(c, cookiePrefix)
		})
		rt.backend.removeSecretHeaders(resp.Header)
		call.mount().rewriteResponse(resp.Header)
	}

	if resp.StatusCode == http.StatusSwitchingProtocols {
		return call.acceptUpgrade(resp.Header)
	}

	return nil
}

// upstreamProblem returns the problem for the client if a backend did not respond.
func (c *call) upstreamProblem(err error) *api.Problem {
	var netErr net.Error
	timedOut := errors.Is(err, context.DeadlineExceeded) || (errors.As(err, &netErr) && netErr.Timeout())
	switch clientProblem := c.clientFault(err); {
	case clientProblem != nil:
		return clientProblem
	case notSent(err):
		return unavailable().Because(err)
	case !isSafeMethod(c.r.Method) && (c.commandID != "" || errors.Is(err, context.Canceled)):
		// The request may have reached the backend and changed something.
		return outcomeUnknown(c.r, c.commandID).Because(err)
	case timedOut:
		return gatewayTimeout().Because(err)
	// The request changed nothing. The client may have disconnected, or the gateway may be stopping.
	case isSafeMethod(c.r.Method) && isConnectionLost(err), errors.Is(err, context.Canceled):
		return unavailable().Because(err)
	}

	return badGateway().Because(err)
}

// isConnectionLost reports whether a connection ended without a response, for example because the backend was killed.
func isConnectionLost(err error) bool {
	var op *net.OpError
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.As(err, &op)
}

// totalTimeout returns how long a request to the route may take.
func (rt *route) totalTimeout(h http.Header) time.Duration { return rt.Timeout + rt.wait(h) }

// wait returns how long the backend may wait before it responds.
func (rt *route) wait(h http.Header) time.Duration {
	if !rt.Waits {
		return 0
	}

	prefer, _ := api.ParsePreferences(h) // the backend reports a malformed header
	return prefer.Wait
}

// buffers provides the buffers through which bodies are copied.
type buffers struct{}

const bufferSize = 32 << 10

var bufferPool = sync.Pool{New: func() any { return new([bufferSize]byte) }}

func (buffers) Get() []byte  { return bufferPool.Get().(*[bufferSize]byte)[:] }
func (buffers) Put(b []byte) { bufferPool.Put((*[bufferSize]byte)(b)) }
