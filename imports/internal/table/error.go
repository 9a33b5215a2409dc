package table

import (
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
)

// Error is a mistake in the file. It wraps [event.ErrMalformed].
type Error struct {
	Line    int64  // 0 if the mistake concerns the whole file
	Column  string // empty if the mistake concerns the whole row
	Message string
}

func (e *Error) Error() string {
	switch {
	case e.Line == 0:
		return e.Message
	case e.Column == "":
		return fmt.Sprintf("line %d: %s", e.Line, e.Message)
	default:
		return fmt.Sprintf("line %d, column %.100s: %s", e.Line, e.Column, e.Message)
	}
}

// Unwrap returns the category of the error.
func (e *Error) Unwrap() error { return event.ErrMalformed }

func errorAt(line int64, format string, args ...any) *Error {
	return &Error{Line: line, Message: fmt.Sprintf(format, args...)}
}
