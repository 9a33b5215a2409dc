package proxy

import (
	"net/http"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/http/httpproblem"
)

// problem is an error in the form that callers receive. Problems of the backends have the same form.
type problem = httpproblem.Problem

var newProblem = httpproblem.New

// tokenRejected is httpproblem.Unauthenticated for requests with a token. It tells the client to refresh the token (RFC
// 6750, 3.1).
func tokenRejected() *problem {
	return newProblem(http.StatusUnauthorized, "unauthenticated", "Unauthenticated",
		"The access token is invalid, expired or revoked. Refresh it, or log in again.").
		With("WWW-Authenticate", `Bearer error="invalid_token"`)
}

// denied is for callers who have none of a route's roles. Naming the roles reveals nothing, because the OpenAPI
// document also lists them.
func denied(roles []string) *problem {
	return newProblem(http.StatusForbidden, "permission_denied", "Permission denied",
		"This requires the role "+strings.Join(roles, " or ")+". /v1/principal has the roles that count.")
}

func tooLarge() *problem {
	return newProblem(http.StatusRequestEntityTooLarge, "request_too_large", "Request too large",
		"The body is larger than the limit.")
}

func tooSlow() *problem {
	return newProblem(http.StatusRequestTimeout, "request_timeout", "Request timeout",
		"The body did not arrive in time.").With("Connection", "close")
}

func rateLimited() *problem {
	return httpproblem.RateLimited("There were too many requests. Try again later.")
}

// unavailable means that the request was not forwarded, or that it certainly had no effect.
func unavailable() *problem {
	return httpproblem.Unavailable("A server that this one depends on does not respond; nothing was changed.")
}

// outcomeUnknown means that the request was forwarded, and that the gateway cannot determine whether it was accepted.
func outcomeUnknown(commandID string) *problem {
	advice := "Send it again with the same Idempotency-Key."
	if commandID == "" {
		advice = "Check whether it was accepted before you send it again."
	}

	p := newProblem(http.StatusGatewayTimeout, "outcome_unknown", "Outcome unknown",
		"The request may have been accepted, but there is no response. "+advice)
	p.CommandID = commandID
	return p
}

func badGateway() *problem {
	return newProblem(http.StatusBadGateway, "bad_gateway", "Bad gateway",
		"A server behind the gateway returned a response that cannot be passed on.")
}

func gatewayTimeout() *problem {
	return newProblem(http.StatusGatewayTimeout, "gateway_timeout", "Gateway timeout",
		"A server behind the gateway did not respond in time.")
}
