// Package panics turns panics of the application's code into errors, so that the code cannot end the process.
package panics

import (
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
)

// panicError is a recovered panic. Its text omits the stack, because errors are also stored and shown in tables.
type panicError struct {
	value any
	stack []byte
}

func (e *panicError) Error() string { return fmt.Sprintf("panic: %v", e.value) }

// Catch calls f and returns its error. If f panics, Catch returns an error with the value of the panic.
func Catch(f func() error) (err error) {
	defer func() {
		if value := recover(); value != nil {
			err = &panicError{value: value, stack: debug.Stack()}
		}
	}()
	return f()
}

// Stack returns the stack of the panic in err as an attribute for the log. If err is no panic, it returns the empty
// attribute, which loggers omit.
func Stack(err error) slog.Attr {
	recovered, ok := errors.AsType[*panicError](err)
	if !ok {
		return slog.Attr{}
	}

	return slog.String("stack", string(recovered.stack))
}
