package httpproblem

import (
	"net/http"

	"github.com/cqrsflow/cqrsflow/event"
)

// Malformed is for requests that cannot be read.
func Malformed(detail string, errs ...event.FieldError) *Problem {
	return New(http.StatusBadRequest, "malformed_request", "Malformed request", detail, errs...)
}

// Unauthenticated is for requests that need a token, and have no valid one.
func Unauthenticated() *Problem {
	return New(http.StatusUnauthorized, "unauthenticated", "Unauthenticated", "This needs a valid access token.").
		With("WWW-Authenticate", "Bearer")
}

// CrossOrigin is for requests from pages of other sites that may not send them.
func CrossOrigin() *Problem {
	return New(http.StatusForbidden, "cross_origin", "Cross-origin request",
		"The request comes from a page of another site.")
}

// NotFound is for paths and IDs that nothing has.
func NotFound(detail string) *Problem {
	return New(http.StatusNotFound, "not_found", "Not found", detail)
}

// RateLimited is for callers who have exceeded a limit. Add Retry-After to it.
func RateLimited(detail string) *Problem {
	return New(http.StatusTooManyRequests, "rate_limited", "Too many requests", detail)
}

// Unavailable is for requests that were not carried out, and can be repeated after a second.
func Unavailable(detail string) *Problem {
	return New(http.StatusServiceUnavailable, "unavailable", "Unavailable", detail).With("Retry-After", "1")
}

// Internal is for errors that callers can do nothing about, and learn nothing of.
func Internal() *Problem {
	return New(http.StatusInternalServerError, "internal", "Internal error", "Something went wrong in the server.")
}
