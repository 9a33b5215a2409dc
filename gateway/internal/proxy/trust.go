package proxy

import (
	"net/http"
	"time"

	"github.com/cqrsflow/cqrsflow/event/principal"
)

// validFor is how long a request's signatures are valid. It covers the time to reach the backend, and differences
// between clocks.
const validFor = time.Minute

// introduce tells a backend on another host who the caller is, and where the request comes from. It signs both.
func (g *Gateway) introduce(c *call, out *http.Request) {
	keys := c.route.backend.Keys
	if keys == nil {
		return
	}

	until := g.cfg.Now().Add(validFor)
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
