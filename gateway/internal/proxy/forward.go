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
	if c.route.Parts != nil { // each part takes a place of its own backend
		if p := c.route.composite().Serve(w, c.inside(), g); p != nil {
			g.fail(c, w, p)
		}

		return
	}

	b := c.route.backend
	var err error
	if c.slot, err = g.enter(c, b); err != nil {
		g.fail(c, w, err)
		return
	}
	defer c.slot.leave()
	if b.Handler != nil {
		b.Handler.ServeHTTP(w, c.inside())
		return
	}

	proxy := c.route.proxy
	if c.stream {
		proxy = new(*proxy)
		proxy.BufferPool = streamBuffers{}
	}

	proxy.ServeHTTP(w, c.r)
}

// inside returns the request for a handler in this process. Its RemoteAddr is the client's address, and its context has
// the caller.
func (c *call) inside() *http.Request {
	r := c.r.WithContext(auth.WithAuthenticated(principal.NewContext(c.r.Context(), c.caller.Principal),
		c.caller.Principal))
	if c.source.IsValid() {
		r.RemoteAddr = netip.AddrPortFrom(c.source, 0).String()
	}

	return r
}

// proxy returns the handler that forwards a route's requests to other hosts.
func (g *Gateway) proxy(rt *route) *httputil.ReverseProxy {
	return &httputil.ReverseProxy{
		Transport: &upstream{gateway: g, route: rt},
		Rewrite: func(pr *httputil.ProxyRequest) {
			pr.Out.URL.Scheme = rt.backend.url.Scheme
			pr.Out.URL.Host = rt.backend.url.Host
			pr.Out.URL.RawQuery = pr.In.URL.RawQuery // unchanged, because only the backend interprets it
			g.outside(callOf(pr.In.Context()), pr.Out)
		},
		ModifyResponse: rt.filter,
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) {
			c := callOf(r.Context())
			g.fail(c, w, c.upstreamProblem(err))
		},
		BufferPool: buffers{},
		// Errors while a body is copied are logged with the request.
		ErrorLog: slog.NewLogLogger(g.cfg.Logger.Handler(), slog.LevelDebug),
	}
}

// outside sets the header for a server on another host. ReverseProxy has removed the hop-by-hop headers.
func (g *Gateway) outside(c *call, out *http.Request) {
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
			if !strings.HasPrefix(cookie.Name, ownCookies) {
				out.AddCookie(cookie)
			}
		}
	}

	g.introduce(c, out)
}

// ownCookies is how the names of cqrsflow's cookies begin. The one of the console has the user's tokens.
const ownCookies = "__Host-cqrsflow-"

// filter refuses error pages of frameworks and of servers in between, and removes headers that the gateway sets itself.
func (rt *route) filter(resp *http.Response) error {
	for _, name := range []string{
		"Cqrs-Trace-Id", "X-Request-Id", "X-Content-Type-Options",
		"Strict-Transport-Security",
	} {
		resp.Header.Del(name)
	}

	if !rt.backend.Trusted {
		resp.Header["Set-Cookie"] = slices.DeleteFunc(resp.Header["Set-Cookie"], func(c string) bool {
			return strings.HasPrefix(c, ownCookies)
		})
	}

	if resp.StatusCode >= http.StatusInternalServerError && !isProblem(resp.Header) && !rt.Pages {
		return errBroken
	}

	return nil
}

// upstreamProblem decides what a client learns if a backend did not answer.
func (c *call) upstreamProblem(err error) *problem {
	var late net.Error
	timeout := errors.Is(err, context.DeadlineExceeded) || errors.As(err, &late) && late.Timeout()
	switch p := c.fault(err); {
	case p != nil:
		return p
	case notSent(err):
		return unavailable().Because(err)
	case !safe(c.r.Method) && (c.commandID != "" || errors.Is(err, context.Canceled)):
		return unknown(c.commandID).Because(err)
	case timeout:
		return gatewayTimeout().Because(err)
	// it changed nothing; the client may have gone, or the gateway may be stopping
	case safe(c.r.Method) && brokenOff(err), errors.Is(err, context.Canceled):
		return unavailable().Because(err)
	}

	return badGateway().Because(err)
}

// brokenOff reports whether a connection ended without an answer, for example because the backend was killed.
func brokenOff(err error) bool {
	var op *net.OpError
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.As(err, &op)
}

// patience returns how long a request to the route may take.
func (rt *route) patience(h http.Header) time.Duration { return rt.Timeout + rt.wait(h) }

// wait returns how long the backend may wait before it answers.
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

		if n, err := strconv.ParseUint(strings.Trim(strings.TrimSpace(value), `"`), 10, 31); err == nil {
			wait = min(time.Duration(n)*time.Second, maxWait)
		}

		break // the first one counts
	}

	return wait
}

// The wait for requests without Prefer: wait, and the longest one.
const (
	defaultWait = 10 * time.Second
	maxWait     = 60 * time.Second
)

// buffers provides the buffers through which bodies are copied.
type buffers struct{}

var bufferPool = sync.Pool{New: func() any { return new([32 << 10]byte) }}

func (buffers) Get() []byte  { return bufferPool.Get().(*[32 << 10]byte)[:] }
func (buffers) Put(b []byte) { bufferPool.Put((*[32 << 10]byte)(b)) }
