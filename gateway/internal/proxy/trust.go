package proxy

import (
	"net/http"
	"time"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access/signature"
)

// signatureLifetime is how long a request's signatures are valid. It covers the time to reach the backend, and
// differences between clocks.
const signatureLifetime = time.Minute

// signRequest adds the signed caller and source address to a request for a backend on another host.
func (g *Gateway) signRequest(call *call, out *http.Request) {
	keys := call.route.backend.Keys
	if keys == nil {
		return
	}

	expiry := time.Now().Add(signatureLifetime)
	target := out.URL.RequestURI()
	if call.source.IsValid() {
		out.Header.Set(signature.SourceHeader, keys.SignSource(call.source, out.Method, target, expiry))
	}
	if call.caller.Kind == principal.Anonymous {
		return
	}

	signedCaller, err := keys.SignRequest(call.caller.Principal, out.Method, target, expiry)
	if err != nil { // an invalid ID or role; the backend sees an anonymous request
		g.cfg.Logger.Error("the caller cannot be signed for a backend", "error", err, "traceId", call.trace.TraceID)
		return
	}

	out.Header.Set(signature.RequestHeader, signedCaller)
}
