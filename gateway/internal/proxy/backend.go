package proxy

import (
	"cmp"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/httppool"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

// backend is a Backend in use, with the requests in progress.
type backend struct {
	Backend
	// url is the parsed Backend.URL. It is nil for a backend in this process.
	url *url.URL
	// inFlight is the concurrency limit for requests that get an immediate response. waiting is the limit for requests
	// that may wait.
	inFlight, waiting *admission
	// pool is for the requests that may be repeated. freshPool is for all others, and reuses a connection only within
	// freshIdleTimeout.
	pool, freshPool *httppool.Pool
	// service is shared by the custom backends with the same host and port. It is nil for cqrsflow's roles, which
	// match paths exactly and check permissions themselves.
	service *service
}

// newBackend validates the configuration of a backend and creates its transport. Errors wrap event.ErrConfig.
func newBackend(cfg Backend) (*backend, error) {
	configError := func(format string, args ...any) error {
		return fmt.Errorf("%w: the backend %s: "+format, append([]any{event.ErrConfig, cfg.Name}, args...)...)
	}
	cfg.MaxInFlight = cmp.Or(cfg.MaxInFlight, DefaultMaxInFlight)
	switch {
	case !isName(cfg.Name):
		return nil, configError("its name must have 1 to 64 of the characters a-z 0-9 _ -")
	case (cfg.Handler == nil) == (cfg.URL == ""):
		return nil, configError("it needs either a Handler or a URL")
	case cfg.MaxInFlight < 1:
		return nil, configError("MaxInFlight must not be negative")
	}

	out := &backend{Backend: cfg, inFlight: newAdmission(cfg.MaxInFlight), waiting: newAdmission(cfg.MaxInFlight)}
	if cfg.URL != "" {
		text, err := parseBaseURL(cfg.URL)
		if err != nil {
			return nil, configError("the address %q %w", secret.RedactURL(cfg.URL), err)
		}

		out.url, _ = url.Parse(text) // parseBaseURL has checked it
		if cfg.Trusted && out.url.Path != "" {
			return nil, configError("the address %q must have no path", secret.RedactURL(cfg.URL))
		}
	}

	transport := &http.Transport{
		DialContext:         (&net.Dialer{Timeout: dialTimeout, KeepAlive: 30 * time.Second}).DialContext,
		TLSHandshakeTimeout: dialTimeout,
		MaxIdleConns:        0, // no limit
		// One connection for each slot of inFlight and of waiting.
		MaxIdleConnsPerHost:   2 * cfg.MaxInFlight,
		IdleConnTimeout:       httppool.Lifetime,
		ExpectContinueTimeout: time.Second,
		// Bodies are passed on as the backend has encoded them.
		DisableCompression:     true,
		MaxResponseHeaderBytes: maxResponseHeaderBytes,
		ForceAttemptHTTP2:      true,
		// Backends are internal, so the environment's proxy is not used.
		Proxy: nil,
	}
	out.pool = httppool.New(transport)
	transport.IdleConnTimeout = freshIdleTimeout
	out.freshPool = httppool.New(transport)
	return out, nil
}

// freshIdleTimeout is how long a connection may have been idle before it carries a request that cannot be repeated.
//
// If a server closes an idle connection while a request is on its way, the gateway cannot know whether the request has
// arrived (RFC 9112, 9.5). Node.js closes idle connections after 5 s and gunicorn after 2 s, and most servers accept no
// setting below 1 s. A busy route still reuses its connections.
const freshIdleTimeout = 250 * time.Millisecond

// addRoute records a route to the backend. It returns an error if the two contradict each other.
func (b *backend) addRoute(rt *route) error {
	_, setsAuthorization := b.Headers["Authorization"]
	switch {
	case b.StripPrefix != "" && !hasPathPrefix(rt.Path, b.StripPrefix):
		return fmt.Errorf("the route %s must begin with %s, the strip_prefix of the backend %s",
			rt.Path, b.StripPrefix, b.Name)
	case rt.ForwardToken && setsAuthorization:
		return fmt.Errorf("the route %s has forward_token, but header_files of the backend %s also sets Authorization",
			rt.Path, b.Name)
	case rt.WebSocket && (b.Trusted || b.Handler != nil):
		return fmt.Errorf("the route %s has websocket, but the backend %s serves no WebSockets", rt.Path, b.Name)
	}

	if b.service != nil {
		b.service.add(rt)
	}

	return nil
}

// maxResponseHeaderBytes limits the header of a backend's response.
const maxResponseHeaderBytes = 64 << 10

// dialTimeout limits how long it takes to connect.
const dialTimeout = 2 * time.Second
