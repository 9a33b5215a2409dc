// Package usercode calls the application's functions, so that neither a panic nor a function that never returns can
// stop cqrsflow. It also tells what the result of a consumer's handler means, and removes personal data from errors and
// panics.
//
// Preparers, variants on trial, and the handlers of routes, reactors, subscribers and inbound topics run in goroutines
// that [Go] starts, so that a caller can leave them behind.
package usercode

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"time"
)

// panicError is a recovered panic. Its text omits the stack, because errors are also stored and shown in tables.
type panicError struct {
	value any
	stack []byte
	// location is the file and the line of the panic, if they are known.
	location string
}

func (e *panicError) Error() string { return "the function panicked: " + RedactPanic(e.value) }

// Catch calls f and returns its error. If f panics, Catch returns an error with the value of the panic, without the
// parts in quotes. If f panics with such an error, Catch returns that error, which keeps the original stack.
func Catch(f func() error) (err error) {
	defer func() {
		switch value := recover().(type) {
		case nil:
		case *panicError:
			err = value
		default:
			err = &panicError{value: value, stack: debug.Stack(), location: panicLocation()}
		}
	}()
	return f()
}

// CatchResult is [Catch] for a function with a result, which is the zero value after a panic.
func CatchResult[T any](f func() (T, error)) (result T, err error) {
	err = Catch(func() (err error) {
		result, err = f()
		return err
	})
	return result, err
}

// Go calls f in a separate goroutine, and recovers a panic like [Catch]. The channel receives one error, even if f
// calls runtime.Goexit. A caller that stops waiting leaves the goroutine behind, so f must not use memory that the
// caller changes afterwards.
func Go(f func() error) <-chan error {
	returned := make(chan error, 1)
	go func() {
		var err error = &panicError{value: "runtime.Goexit was called"}
		defer func() { returned <- err }()
		err = Catch(f)
	}()

	return returned
}

// IsPanic reports whether err is or wraps a panic that this package has recovered.
func IsPanic(err error) bool {
	_, found := errors.AsType[*panicError](err)
	return found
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

// maxGracePeriod is the longest time that a function may take to return once its context has ended. The period begins
// only when the end has been noticed, so a process that was frozen does not mistake its function for one that hangs.
const maxGracePeriod = time.Second

// HangError is the error of Call for a function that has not returned. Go cannot stop a goroutine, so the function
// continues to run.
type HangError struct {
	// Returned receives the function's error if it returns after all.
	Returned <-chan error
	timeout  time.Duration
}

func (e *HangError) Error() string {
	return fmt.Sprintf("the function has not returned within its timeout of %v", e.timeout)
}

// Call calls f like [Go], with a context that ends after the timeout, and waits for it.
//
// If f does not return soon after its context has ended, Call returns a *HangError, or the error of ctx if that has
// ended.
func Call[T any](ctx context.Context, timeout time.Duration, f func(context.Context) (T, error)) (T, error) {
	var zero, result T
	if err := ctx.Err(); err != nil {
		return zero, err
	}

	callCtx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	returned := Go(func() (err error) {
		result, err = f(callCtx)
		return annotateBlocked(err)
	})

	select {
	case err := <-returned:
		return result, annotateTimeout(ctx, callCtx, timeout, err)
	case <-callCtx.Done():
	}

	select {
	case err := <-returned:
		return result, annotateTimeout(ctx, callCtx, timeout, err)
	case <-time.After(min(maxGracePeriod, timeout)):
	}

	if err := ctx.Err(); err != nil {
		return zero, err
	}

	return zero, &HangError{Returned: returned, timeout: timeout}
}

// annotateTimeout adds the timeout to the error of a function that has exceeded it.
func annotateTimeout(ctx, callCtx context.Context, timeout time.Duration, err error) error {
	if err == nil || callCtx.Err() == nil || ctx.Err() != nil {
		return err
	}

	return fmt.Errorf("the function exceeded its timeout of %v: %w", timeout, err)
}
