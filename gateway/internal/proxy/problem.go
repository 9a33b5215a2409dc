package proxy

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/access/authn"
	"github.com/cqrsflow/cqrsflow/internal/http/httpserver"
)

// problem is an error in the form that callers receive. Problems of the backends have the same form.
type problem = httpserver.Problem

var newProblem = httpserver.NewProblem

// tokenRejected returns the 401 for a request whose token is not valid. Its WWW-Authenticate header instructs the
// client to refresh the token (RFC 6750, 3.1).
func tokenRejected(cause error) *problem {
	detail := authn.Explain(cause, "The access token is invalid or revoked. Refresh it, or log in again.")
	return newProblem(http.StatusUnauthorized, "unauthenticated", "Unauthenticated", detail).
		With("WWW-Authenticate", `Bearer error="invalid_token"`).
		Because(cause)
}

// denied returns the 403 for a caller who has none of a route's roles. Naming the roles reveals nothing, because the
// OpenAPI document also lists them.
func denied(roles []string) *problem {
	return newProblem(http.StatusForbidden, "permission_denied", "Permission denied",
		"This requires the role "+strings.Join(roles, " or ")+". /v1/principal has the roles that count.")
}

// tooLarge returns the 413 for a body that exceeds the route's MaxBody.
func tooLarge(limit int64) *problem {
	return newProblem(http.StatusRequestEntityTooLarge, "request_too_large", "Request too large",
		fmt.Sprintf("The body is larger than the limit of %d bytes.", limit))
}

// tooSlow returns the 408 for a body that the client did not send in time.
func tooSlow() *problem {
	return newProblem(http.StatusRequestTimeout, "request_timeout", "Request timeout",
		"The body did not arrive in time.").With("Connection", "close")
}

// rateLimited returns the 429 for a caller who has exceeded a limit.
func rateLimited() *problem {
	return httpserver.RateLimited("There were too many requests. Try again later.")
}

// unavailable returns the 503 for a request that was not forwarded, or that certainly had no effect.
func unavailable() *problem {
	return httpserver.Unavailable("A server that this one depends on does not respond; nothing was changed.")
}

// outcomeUnknown returns the 504 for a request that was forwarded and may have been accepted.
func outcomeUnknown(commandID string) *problem {
	advice := "Send it again with its commandId as the Idempotency-Key."
	if commandID == "" {
		advice = "Check whether it was accepted before you send it again."
	}

	p := newProblem(http.StatusGatewayTimeout, "outcome_unknown", "Outcome unknown",
		"The request may have been accepted, but there is no response. "+advice)
	p.CommandID = commandID
	return p
}

// badGateway returns the 502 for an unusable response of a backend.
func badGateway() *problem {
	return newProblem(http.StatusBadGateway, "bad_gateway", "Bad gateway",
		"A server behind the gateway returned a response that cannot be passed on.")
}

// gatewayTimeout returns the 504 for a backend that did not respond in time.
func gatewayTimeout() *problem {
	return newProblem(http.StatusGatewayTimeout, "gateway_timeout", "Gateway timeout",
		"A server behind the gateway did not respond in time.")
}
