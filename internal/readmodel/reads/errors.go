package reads

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readoptions"
)

// ErrNoOutcome means that a command has no outcome yet, an expired one, or none that the caller may see.
var ErrNoOutcome = fmt.Errorf("%w: the command has no outcome", event.ErrNotFound)

// DeniedError means that the caller lacks a permission. It wraps query.ErrDenied.
type DeniedError struct {
	// Detail is a sentence for the caller. It never names the policy.
	Detail string
}

// Error returns the text of query.ErrDenied.
func (e *DeniedError) Error() string { return readoptions.ErrDenied.Error() }

// Unwrap returns query.ErrDenied.
func (e *DeniedError) Unwrap() error { return readoptions.ErrDenied }

// ArgumentError means that an argument of a query is invalid. It wraps event.ErrInvalid.
type ArgumentError struct {
	// Name is the name of the argument, or of the field that a filter compares.
	Name string
	// Message is written for the caller.
	Message string
}

// Error returns the category, the beginning of the name, and the message.
func (e *ArgumentError) Error() string {
	return fmt.Sprintf("%v: %.100s: %s", event.ErrInvalid, e.Name, e.Message)
}

// Unwrap returns event.ErrInvalid.
func (e *ArgumentError) Unwrap() error { return event.ErrInvalid }

// SearchError means that the words of a full-text search cannot be parsed. It wraps event.ErrInvalid.
type SearchError struct {
	// Message is written for the caller.
	Message string
}

// Error returns the category and the message.
func (e *SearchError) Error() string {
	return fmt.Sprintf("%v: search: %s", event.ErrInvalid, e.Message)
}

// Unwrap returns event.ErrInvalid.
func (e *SearchError) Unwrap() error { return event.ErrInvalid }

// Quote shortens and quotes a caller's text for an error message.
func Quote(text string) string {
	const maxBytes = 64
	if len(text) > maxBytes {
		return strconv.Quote(strings.ToValidUTF8(text[:maxBytes], "") + "…")
	}

	return strconv.Quote(text)
}
