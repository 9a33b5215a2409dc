package queryservice

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/query"
)

// DeniedError means that the caller lacks a permission. It wraps query.ErrDenied.
type DeniedError struct {
	// Detail is a sentence for the caller. It never names the policy.
	Detail string
}

// Error returns the text of query.ErrDenied.
func (e *DeniedError) Error() string { return query.ErrDenied.Error() }

// Unwrap returns query.ErrDenied.
func (e *DeniedError) Unwrap() error { return query.ErrDenied }

// ArgumentError means that an argument of a query is invalid. It wraps event.ErrInvalid.
type ArgumentError struct {
	// Name is the name of the argument, or of the field that a filter compares.
	Name string
	// Message is written for the caller.
	Message string
}

// Error returns the category, the name and the message.
func (e *ArgumentError) Error() string {
	return fmt.Sprintf("%v: %s: %s", event.ErrInvalid, e.Name, e.Message)
}

// Unwrap returns event.ErrInvalid.
func (e *ArgumentError) Unwrap() error { return event.ErrInvalid }

// invalidArgument returns an *ArgumentError with a formatted message.
func invalidArgument(name, format string, args ...any) error {
	return &ArgumentError{Name: name, Message: fmt.Sprintf(format, args...)}
}

// Names of arguments that the HTTP API receives in headers. An ArgumentError for such an argument contains the name of
// the header.
const (
	argumentAfter  = "Cqrs-After"
	argumentTenant = "Cqrs-Tenant"
)

// Quote shortens and quotes a caller's text for an error message.
func Quote(text string) string {
	const maxBytes = 64
	if len(text) > maxBytes {
		return strconv.Quote(strings.ToValidUTF8(text[:maxBytes], "") + "…")
	}

	return strconv.Quote(text)
}
