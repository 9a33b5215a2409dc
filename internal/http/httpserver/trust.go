package httpserver

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access/authn"
	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// Trust is middleware for a backend behind a gateway on another host. It accepts two values that the gateway has signed
// for a request: the principal, which it stores with WithAuthenticated, and the source address, which becomes the
// request's RemoteAddr. A request with an invalid signature is rejected. A request without signatures is anonymous and
// keeps the address of its connection. If keys is nil, signed headers are ignored.
func Trust(keys *signature.Keyring, log *slog.Logger, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		caller, source, err := verifySignedHeaders(keys, r)
		if err != nil {
			traceCtx := api.TraceOf(r.Header)
			log.Warn("a request names its principal or source without a valid signature",
				"error", err, "traceId", traceCtx.TraceID)
			api.Unauthenticated(nil).Write(w, r, traceCtx.TraceID)
			return
		}

		r = r.WithContext(authn.WithAuthenticated(r.Context(), caller))
		if source.IsValid() {
			r.RemoteAddr = netip.AddrPortFrom(source, 0).String()
		}

		r.Header.Del(signature.RequestHeader)
		r.Header.Del(signature.SourceHeader)
		next.ServeHTTP(w, r)
	})
}

// verifySignedHeaders returns the principal and the source address that a gateway has signed for a request. A missing
// header results in the zero value.
func verifySignedHeaders(keys *signature.Keyring, r *http.Request) (principal.Principal, netip.Addr, error) {
	if keys == nil {
		return principal.Principal{}, netip.Addr{}, nil
	}

	principalHeaders := r.Header.Values(signature.RequestHeader)
	sourceHeaders := r.Header.Values(signature.SourceHeader)
	if len(principalHeaders) > 1 || len(sourceHeaders) > 1 {
		return principal.Principal{}, netip.Addr{}, fmt.Errorf("%w: a signed header is repeated", event.ErrMalformed)
	}

	var (
		caller principal.Principal
		source netip.Addr
		err    error
	)
	now := time.Now()
	if len(principalHeaders) == 1 {
		caller, err = keys.VerifyRequest(principalHeaders[0], r.Method, r.RequestURI, now)
		if err != nil {
			return principal.Principal{}, netip.Addr{}, err
		}
	}

	if len(sourceHeaders) == 1 {
		source, err = keys.VerifySource(sourceHeaders[0], r.Method, r.RequestURI, now)
		if err != nil {
			return principal.Principal{}, netip.Addr{}, err
		}
	}

	return caller, source, nil
}
