package proxy

import (
	"cmp"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/security/secret"
)

// backend is a Backend in use, with the requests in progress.
type backend struct {
	Backend
	url *url.URL
	// inFlight is the concurrency limit for requests that get an immediate response. waiting is the limit for requests
	// that may wait.
	inFlight, waiting *admission
	transport         *http.Transport
}

func newBackend(b Backend) (*backend, error) {
	configError := func(format string, args ...any) error {
		return fmt.Errorf("%w: the backend %s: "+format, append([]any{event.ErrConfig, b.Name}, args...)...)
	}
	b.MaxInFlight = cmp.Or(b.MaxInFlight, DefaultMaxInFlight)
	switch {
	case !isName(b.Name):
		return nil, configError("its name must have 1 to 64 of the characters a-z 0-9 _ -")
	case (b.Handler == nil) == (b.URL == ""):
		return nil, configError("it needs either a Handler or a URL")
	case b.MaxInFlight < 1:
		return nil, configError("MaxInFlight must not be negative")
	}

	out := &backend{Backend: b, inFlight: newAdmission(b.MaxInFlight), waiting: newAdmission(b.MaxInFlight)}
	if b.URL != "" {
		text, err := parseBaseURL(b.URL)
		if err != nil {
			return nil, configError("the address %q %w", secret.RedactURL(b.URL), err)
		}

		out.url, err = url.Parse(text)
		if err != nil {
			return nil, configError("the address %q %w", secret.RedactURL(b.URL), err)
		}
	}

	out.transport = &http.Transport{
		DialContext:           (&net.Dialer{Timeout: dialTimeout, KeepAlive: 30 * time.Second}).DialContext,
		TLSHandshakeTimeout:   dialTimeout,
		MaxIdleConns:          0,
		MaxIdleConnsPerHost:   2 * b.MaxInFlight,
		IdleConnTimeout:       90 * time.Second,
		ExpectContinueTimeout: time.Second,
		// Bodies are passed on as the backend has encoded them.
		DisableCompression:     true,
		MaxResponseHeaderBytes: 64 << 10,
		ForceAttemptHTTP2:      true,
		// Backends are internal, so the environment's proxy is not used.
		Proxy: nil,
	}
	return out, nil
}

// dialTimeout limits how long it takes to connect.
const dialTimeout = 2 * time.Second
