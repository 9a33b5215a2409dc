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
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/http/auth"
)

// forward sends the request to the backend of its route, or its parts to the gateway itself.
func (g *Gateway) forward(c *call, w http.ResponseWriter) {
	if c.route.Parts != nil { // each part takes a slot at its own backend
		if p := c.route.composite().Serve(w, c.inProcessRequest(), g); p != nil {
			g.fail(c, w, p)
		}

		return
	}

	b := c.route.backend
	var err error
	c.slot, err = g.acquireSlot(c, b)
	if err != nil {
		g.fail(c, w, err)
		return
	}
	defer c.slot.release()
	if b.Handler != nil {
		b.Handler.ServeHTTP(w, c.inProcessRequest())
		return
	}

	proxy := c.route.proxy
	if c.wantsStream {
		proxy = new(*proxy)
		proxy.BufferPool = streamBuffers{}
	}

	proxy.ServeHTTP(w, c.r)
}

// inProcessRequest returns the request for a handler in this process. Its RemoteAddr is the client's address, and its
// context contains the caller.
func (c *call) inProcessRequest() *http.Request {
	ctx := principal.NewContext(c.r.Context(), c.caller.Principal)
	r := c.r.WithContext(auth.WithAuthenticated(ctx, c.caller.Principal))
	if c.source.IsValid() {
		r.RemoteAddr = netip.AddrPortFrom(c.source, 0).String()
	}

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
			g.setOutboundHeaders(callOf(pr.In.Context()), pr.Out)
		},
		ModifyResponse: rt.filterResponse,
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) {
			c := callOf(r.Context())
			g.fail(c, w, c.upstreamProblem(err))
		},
		BufferPool: buffers{},
		// Errors while a body is copied are logged with the request.
		ErrorLog: slog.NewLogLogger(g.cfg.Logger.Handler(), slog.LevelDebug),
	}
}

// setOutboundHeaders sets the header for a server on another host. ReverseProxy has removed the hop-by-hop headers.
func (g *Gateway) setOutboundHeaders(c *call, out *http.Request) {
	out.Host = "" // the backend's own host
	h := out.Header
	h.Del("Connection")
	h.Del("Upgrade")
	if c.source.IsValid() {
		h.Set("X-Forwarded-For", c.source.String())
	}

	h.Set("X-Forwarded-Host", c.r.Host)
	h.Set("X-Forwarded-Proto", "http")
	if c.r.TLS != nil {
		h.Set("X-Forwarded-Proto", "https")
	}

	if !c.route.backend.Trusted {
		h.Del("Authorization")
		cookies := c.r.Cookies()
		h.Del("Cookie")
		for _, cookie := range cookies {
			if !strings.HasPrefix(cookie.Name, cookiePrefix) {
				out.AddCookie(cookie)
			}
		}
	}

	g.signRequest(c, out)
}

// cookiePrefix is the name prefix of cqrsflow's cookies. The console's cookie contains the user's tokens.
const cookiePrefix = "__Host-cqrsflow-"

// filterResponse rejects the error pages of frameworks and proxies, and removes headers that the gateway sets itself.
func (rt *route) filterResponse(resp *http.Response) error {
	gatewayHeaders := []string{"Cqrs-Trace-Id", "X-Request-Id", "X-Content-Type-Options", "Strict-Transport-Security"}
	for _, name := range gatewayHeaders {
		resp.Header.Del(name)
	}

	if !rt.backend.Trusted {
		resp.Header["Set-Cookie"] = slices.DeleteFunc(resp.Header["Set-Cookie"], func(c string) bool {
			return strings.HasPrefix(c, cookiePrefix)
		})
	}

	if resp.StatusCode >= http.StatusInternalServerError && !isProblem(resp.Header) && !rt.Pages {
		return errForeignResponse
	}

	return nil
}

// upstreamProblem returns the problem for the client if a backend did not respond.
func (c *call) upstreamProblem(err error) *problem {
	var netErr net.Error
	timeout := errors.Is(err, context.DeadlineExceeded) || (errors.As(err, &netErr) && netErr.Timeout())
	switch p := c.clientFault(err); {
	case p != nil:
		return p
	case notSent(err):
		return unavailable().Because(err)
	case !isSafeMethod(c.r.Method) && (c.commandID != "" || errors.Is(err, context.Canceled)):
		return outcomeUnknown(c.commandID).Because(err)
	case timeout:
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

	wait := defaultWait
	for part := range strings.SplitSeq(strings.Join(h.Values("Prefer"), ","), ",") {
		part, _, _ = strings.Cut(part, ";")
		name, value, _ := strings.Cut(part, "=")
		if !strings.EqualFold(strings.TrimSpace(name), "wait") {
			continue
		}

		value = strings.Trim(strings.TrimSpace(value), `"`)
		if n, err := strconv.ParseUint(value, 10, 31); err == nil {
			wait = min(time.Duration(n)*time.Second, maxWait)
		}

		break // only the first preference counts
	}

	return wait
}

// defaultWait applies to requests without Prefer: wait. maxWait is the longest wait that a request can have.
const (
	defaultWait = 10 * time.Second
	maxWait     = 60 * time.Second
)

// buffers provides the buffers through which bodies are copied.
type buffers struct{}

const bufferSize = 32 << 10

var bufferPool = sync.Pool{New: func() any { return new([bufferSize]byte) }}

func (buffers) Get() []byte  { return bufferPool.Get().(*[bufferSize]byte)[:] }
func (buffers) Put(b []byte) { bufferPool.Put((*[bufferSize]byte)(b)) }
