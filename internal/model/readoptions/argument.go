package readoptions

import (
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
)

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
