package proxy

import (
	"net/http"
	"time"

	"github.com/cqrsflow/cqrsflow/event/principal"
)

// signatureLifetime is how long a request's signatures are valid. It covers the time to reach the backend, and
// differences between clocks.
const signatureLifetime = time.Minute

// signRequest adds the signed caller and source address to a request for a backend on another host.
func (g *Gateway) signRequest(c *call, out *http.Request) {
	keys := c.route.backend.Keys
	if keys == nil {
		return
	}

	until := g.cfg.Now().Add(signatureLifetime)
	target := out.URL.RequestURI()
	if c.source.IsValid() {
		out.Header.Set(principal.SourceHeader, keys.SignSource(c.source, out.Method, target, until))
	}
	if c.caller.Kind == principal.Anonymous {
		return
	}

	value, err := keys.SignRequest(c.caller.Principal, out.Method, target, until)
	if err != nil { // an invalid ID or role; the backend sees an anonymous request
		g.cfg.Logger.Error("the caller cannot be signed for a backend", "error", err, "traceId", c.trace.TraceID)
		return
	}

	out.Header.Set(principal.RequestHeader, value)
}
