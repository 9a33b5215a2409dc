// Package consumers defines what all consumers have in common: where they begin, and the errors with which their
// handlers say what becomes of an event or a record.
//
// Each kind of consumer has a package below this one: projection, elasticsearch (search indexes), reactor,
// subscriber, outbound and inbound. Lists and deadlines are options of cqrsflow.Aggregate. Operators list
// and pause all of them with `cqrsflow consumer`, and can move reactors, subscribers, and inbound and outbound topics.
// https://github.com/cqrsflow/cqrsflow/blob/main/docs/concepts/architecture.md#what-all-consumers-have-in-common
// compares the kinds.
//
// # Errors
//
// These results of a handler have the same meaning for every kind:
//
//   - [ErrSkip]: there is nothing to do, and the consumer continues.
//   - [Later] or [RetryAfter]: the input is handled again after a pause.
//   - An error that wraps event.ErrUnavailable: the input waits for as long as it takes, and never becomes a dead
//     letter.
//   - [DeadLetter], or a panic: the input becomes a dead letter.
//
// The meaning of any other error depends on the kind. Projections and subscribers treat it like Later.
// Inbound and outbound topics treat it like DeadLetter.
//
// A subscriber with RetryFor can also return [Continue], to divide long work into several calls.
package consumers

import (
	"time"

	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
)

// InitialPosition is where a consumer begins if it has never run. It does not apply to a consumer that has lost its
// position. Such a consumer waits for `cqrsflow consumer seek`.
type InitialPosition string

// The values of InitialPosition. The zero value is invalid, because neither value is harmless for every consumer.
const (
	Start InitialPosition = "start" // all past events or records, too
	End   InitialPosition = "end"   // only new events or records
)

// ErrSkip is returned by a handler whose event or record needs no work. The Apply function of a projection cannot
// return it, because that function gets several events.
var ErrSkip = usercode.ErrSkip

// Continue is returned by the handler of a subscriber with RetryFor that has done a part of long work, such as 100 of
// 20,000 refunds. The handler is called again for the same event after about 100 ms. That is no failure, and RetryFor
// begins anew. The later events of the stream wait. There is no cursor, so each call must query what is left.
//
// Each command of the call needs a producer.WithIdempotencyKey that names its item of work, such as the order to
// refund. Otherwise, the event becomes a dead letter. If the call has sent commands, and all of them repeat earlier
// ones, it has made no progress: the event waits as after [Later], and RetryFor does not begin anew.
//
// Continue is a mistake, and has the effect of [DeadLetter], in any other consumer, combined with another error, and
// after another handler of the subscriber has succeeded for the same event.
var Continue = usercode.ErrContinue

// The errors that the results of Later and DeadLetter wrap. Use them with errors.Is to test a handler.
var (
	ErrLater      = usercode.ErrLater
	ErrDeadLetter = usercode.ErrDeadLetter
)

// Later returns the error with which a handler asks to be called again after a pause. Operators see the cause, which
// may be nil.
//
// In a subscriber or an inbound topic, only the input's stream or key waits, for at most RetryFor. In any other
// consumer, the later events wait, too.
func Later(cause error) error { return mark(ErrLater, cause) }

// RetryAfter is like [Later], but names the pause, such as that of the header Retry-After (RFC 9110, section 10.2.3).
// The delay is raised to a second, and limited to a day. If it ends after RetryFor, the input becomes a dead letter.
// Only subscribers and inbound topics use the delay. It applies to this input, and not to others with the same key.
func RetryAfter(delay time.Duration, cause error) error {
	return &delayedError{later: Later(cause), delay: delay}
}

type delayedError struct {
	later error
	delay time.Duration
}

func (e *delayedError) Error() string             { return e.later.Error() }
func (e *delayedError) Unwrap() error             { return e.later }
func (e *delayedError) RetryDelay() time.Duration { return e.delay }

// DeadLetter returns the error with which a handler reports that repeating the call would not help. The input becomes a
// dead letter. If it is an event, the later events of its stream wait for it, and other streams continue.
// Operators see the cause, which may be nil. `cqrsflow jobs` lists, retries and drops dead letters.
func DeadLetter(cause error) error { return mark(ErrDeadLetter, cause) }

func mark(meaning, cause error) error {
	if cause == nil {
		return meaning
	}

	return &markedError{meaning: meaning, cause: cause}
}

// markedError has only the text of its cause, because that text is shown as the reason of a dead letter or a wait.
type markedError struct{ meaning, cause error }

func (e *markedError) Error() string        { return e.cause.Error() }
func (e *markedError) Unwrap() error        { return e.cause }
func (e *markedError) Is(target error) bool { return target == e.meaning }
