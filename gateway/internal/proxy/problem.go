package proxy

import (
	"net/http"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/access/authn"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// tokenRejected returns the 401 for a request whose token is not valid. Its WWW-Authenticate header instructs the
// client to refresh the token (RFC 6750, 3.1).
func tokenRejected(cause error) *api.Problem {
	detail := authn.Explain(cause, "The access token is invalid or revoked. Refresh it, or log in again.")
	return api.NewProblem(api.CodeUnauthenticated, detail).
		With("WWW-Authenticate", `Bearer error="invalid_token"`).
		Because(cause)
}

// denied returns the 403 for a caller who has none of a route's roles. Naming the roles reveals nothing, because the
// OpenAPI document also lists them.
func denied(roles []string) *api.Problem {
	return api.NewProblem(api.CodeDenied,
		"This requires the role "+strings.Join(roles, " or ")+". /v1/principal has the roles that count.")
}

// tooSlow returns the 408 for a body that the client did not send in time.
func tooSlow() *api.Problem {
	return api.NewProblem(api.CodeRequestTimeout,
		"The body did not arrive in time.").With("Connection", "close")
}

// rateLimited returns the 429 for a caller who has exceeded a limit.
func rateLimited() *api.Problem {
	return api.NewProblem(api.CodeRateLimited, "There were too many requests. Try again later.")
}

// unavailable returns the 503 for a request that was not forwarded, or that certainly had no effect.
func unavailable() *api.Problem {
	return api.Unavailable("A server that this one depends on does not respond; nothing was changed.")
}

// outcomeUnknown returns the 504 for a request that was forwarded and may have been accepted.
func outcomeUnknown(r *http.Request, commandID string) *api.Problem {
	advice := "Send it again with its commandId as the Idempotency-Key."
	if commandID == "" {
		advice = "Check whether it was accepted before you send it again."
	}

	p := api.NewProblem(api.CodeUnknownOutcome,
		"The request may have been accepted, but there is no response. "+advice)
	p.CommandID = commandID
	if api.MayBeRetry(r) {
		p.WarnOfEarlierAttempts()
	}

	return p
}

// badGateway returns the 502 for an unusable response of a backend.
func badGateway() *api.Problem {
	return api.NewProblem(api.CodeBadGateway,
		"A server behind the gateway returned a response that cannot be passed on.")
}

// gatewayTimeout returns the 504 for a backend that did not respond in time.
func gatewayTimeout() *api.Problem {
	return api.NewProblem(api.CodeTimeout,
		"A server behind the gateway did not respond in time.")
}
