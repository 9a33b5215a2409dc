package usercode

import (
	"errors"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// The errors with which a handler says what becomes of its input. Package consumers exports and describes them.
var (
	ErrSkip       = errors.New("there is nothing to do")
	ErrLater      = errors.New("too early")
	ErrDeadLetter = errors.New("it cannot be handled")
	ErrContinue   = errors.New(
		"consumers.Continue is valid only in a subscriber with RetryFor, and without another error")
)

// Result is the meaning of the error of a consumer's handler. Package consumers describes the meanings for users.
type Result int

// The results of a handler.
const (
	// Done means that the handler has returned nil.
	Done Result = iota
	// Skipped means consumers.ErrSkip.
	Skipped
	// Later means consumers.Later.
	Later
	// Unavailable means that a server has failed, which says nothing about the input.
	Unavailable
	// DeadLetter means consumers.DeadLetter, a panic or a *HangError. It also means consumers.Continue, which is a
	// mistake unless the engine has recognized it before.
	DeadLetter
	// Failed means any other error. Each kind of consumer decides what follows.
	Failed
)

// ResultOf returns the meaning of a handler's error. What the handler has said explicitly takes priority over the
// category of the cause.
func ResultOf(err error) Result {
	_, hangs := errors.AsType[*HangError](err)
	switch {
	case err == nil:
		return Done
	case hangs, IsPanic(err), errors.Is(err, ErrDeadLetter), errors.Is(err, ErrContinue):
		return DeadLetter
	case errors.Is(err, ErrLater):
		return Later
	case errors.Is(err, ErrSkip):
		return Skipped
	case errors.Is(err, event.ErrUnavailable), errors.Is(err, event.ErrOutcomeUnknown),
		errors.Is(err, wire.ErrUnknownField):
		return Unavailable
	default:
		return Failed
	}
}
