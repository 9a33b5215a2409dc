package wire

import (
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
)

// During a rolling update or a rollback, a process can get a command, an event or a job of another release. Such a
// release mismatch ends when the process is replaced, so nothing may fail finally because of it: callers are told to
// repeat their request, and consumers wait without a limit.
//
// Repeating a command with the same ID is safe and effective, because the deduplication window has only the IDs of
// accepted commands.

// ErrReleaseMismatch means that a process cannot do its work until it runs the same release as the other processes. It
// wraps event.ErrUnavailable.
var ErrReleaseMismatch = fmt.Errorf("%w: releases differ", event.ErrUnavailable)

// MismatchAttemptsPerDoubling is the number of attempts after which a consumer doubles its pause during a release
// mismatch. If the pause doubled after each attempt, the consumer could stay idle for as long again as the mismatch has
// lasted. The pause still grows, because a mismatch after a rollback lasts until the next deployment.
const MismatchAttemptsPerDoubling = 6

// IsReleaseMismatch reports whether the command was not decided, and another release of the processor may decide it.
// The kind matters, because a handler may use the same codes for its rejections.
func (o *Outcome) IsReleaseMismatch() bool {
	switch o.Code {
	case CodeUnknownCommand, CodeUnknownField, CodeNotPrepared, CodeStreamTooNew:
		return o.Kind == event.Invalid
	case CodePoliciesDiffer:
		return o.Kind == event.Denied
	default:
		return false
	}
}

// MismatchError returns the error for an outcome for which IsReleaseMismatch is true. It wraps ErrReleaseMismatch.
func (o *Outcome) MismatchError() error {
	return fmt.Errorf("%w: %s: %s", ErrReleaseMismatch, o.Code, o.Explanation())
}
