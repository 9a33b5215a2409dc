package httpserver

import (
	"net/http"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access/authn"
)

// Malformed returns the problem for a request that cannot be parsed (400).
func Malformed(detail string, errs ...event.FieldError) *Problem {
	return NewProblem(http.StatusBadRequest, "malformed_request", "Malformed request", detail, errs...)
}

// Unauthenticated returns the problem for a request that lacks a required valid token (401). The cause may be nil. If
// it has an authn.Reason, the problem tells the caller that reason.
func Unauthenticated(cause error) *Problem {
	detail := authn.Explain(cause, "This needs a valid access token.")
	return NewProblem(http.StatusUnauthorized, "unauthenticated", "Unauthenticated", detail).
		With("WWW-Authenticate", "Bearer").Because(cause)
}

// CrossOrigin returns the problem for a request from a page of an untrusted site (403).
func CrossOrigin() *Problem {
	return NewProblem(http.StatusForbidden, "cross_origin", "Cross-origin request",
		"The request comes from a page of another site.")
}

// NotFound returns the problem for an unknown path or ID (404).
func NotFound(detail string) *Problem {
	return NewProblem(http.StatusNotFound, "not_found", "Not found", detail)
}

// RateLimited returns the problem for a caller who has exceeded a limit (429). Add the Retry-After header with With.
func RateLimited(detail string) *Problem {
	return NewProblem(http.StatusTooManyRequests, "rate_limited", "Too many requests", detail)
}

// Unavailable returns the problem for a request that was not executed and can be retried after a second (503).
func Unavailable(detail string) *Problem {
	return NewProblem(http.StatusServiceUnavailable, "unavailable", "Unavailable", detail).With("Retry-After", "1")
}

// InternalError returns the problem for an error that the caller cannot fix (500). It reveals no details.
func InternalError() *Problem {
	return NewProblem(http.StatusInternalServerError, "internal", "Internal error",
		"Something went wrong in the server.")
}
