package subscribers

import (
	"errors"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/internal/model/causation"
)

// The results of a call whose handler has returned consumers.Continue. They do not wrap that error, because
// usercode.ResultOf takes it for a mistake.
var (
	errContinues  = errors.New("the handler has more work")
	errNoProgress = errors.New("the handler has returned consumers.Continue, but has only repeated earlier commands")
	// The derived ID is the same in all calls for an event. So a later call's command to the same stream would be taken
	// for a repetition, and would be lost without an error.
	errContinuesWithoutKeys = consumers.DeadLetter(errors.New("a handler that returns consumers.Continue must give " +
		"each command a producer.WithIdempotencyKey that names its item of work, such as the order to refund"))
	errContinuesAfterHandler = consumers.DeadLetter(errors.New("a handler that returns consumers.Continue must be " +
		"the subscriber's first handler for its event type, because each call would repeat the earlier handlers"))
)

// asksToContinue reports whether a handler's error is consumers.Continue, and has no other meaning.
func asksToContinue(err error) bool {
	if errors.Is(err, consumers.ErrDeadLetter) || errors.Is(err, consumers.ErrLater) {
		return false
	}

	for errors.Unwrap(err) != nil {
		err = errors.Unwrap(err)
	}

	return err == consumers.Continue //nolint:errorlint // errors.Is would overlook a failure that is joined to it
}

// continuationOf returns the result of a call whose handler has asked to continue.
func continuationOf(caused *causation.Call) error {
	switch {
	case caused.HasClaims():
		return errContinuesWithoutKeys
	case caused.HasOnlyRepeated():
		return errNoProgress
	default:
		return errContinues
	}
}
