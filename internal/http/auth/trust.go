package auth

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/http/httpproblem"
	"github.com/cqrsflow/cqrsflow/internal/http/trace"
)

// Trust is for a backend behind a gateway on another host. It accepts what the gateway has signed for a request: the
// principal, for which it vouches in the request's context, and the source, which becomes its RemoteAddr. A request
// with an invalid signature is refused. One without signatures is anonymous, and comes from its connection. Without
// keys, no signature is accepted.
func Trust(keys *principal.Keyring, log *slog.Logger, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p, from, err := verifySignedHeaders(keys, r)
		if err != nil {
			t := trace.Of(r.Header)
			log.Warn("a request names its principal or source without a valid signature",
				"error", err, "traceId", t.TraceID)
			httpproblem.Unauthenticated().Write(w, r, t.TraceID)
			return
		}

		r = r.WithContext(WithAuthenticated(r.Context(), p))
		if from.IsValid() {
			r.RemoteAddr = netip.AddrPortFrom(from, 0).String()
		}

		r.Header.Del(principal.RequestHeader)
		r.Header.Del(principal.SourceHeader)
		next.ServeHTTP(w, r)
	})
}

// verifySignedHeaders returns what a gateway has signed for a request.
func verifySignedHeaders(keys *principal.Keyring, r *http.Request) (p principal.Principal, from netip.Addr, err error) {
	who := r.Header.Values(principal.RequestHeader)
	where := r.Header.Values(principal.SourceHeader)
	if keys == nil {
		return p, from, nil
	}
	if len(who) > 1 || len(where) > 1 {
		return p, from, fmt.Errorf("%w: a signed header is repeated", event.ErrMalformed)
	}

	now := time.Now()
	if len(who) == 1 {
		if p, err = keys.VerifyRequest(who[0], r.Method, r.RequestURI, now); err != nil {
			return p, from, err
		}
	}

	if len(where) == 1 {
		from, err = keys.VerifySource(where[0], r.Method, r.RequestURI, now)
	}

	return p, from, err
}
