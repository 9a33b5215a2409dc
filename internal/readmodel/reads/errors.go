package reads

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
)

// ErrNoOutcome means that a command has no outcome yet, an expired one, or none that the caller may see.
var ErrNoOutcome = fmt.Errorf("%w: the command has no outcome", event.ErrNotFound)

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
