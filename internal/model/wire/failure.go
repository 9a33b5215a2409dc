package wire

import (
	"errors"

	"github.com/cqrsflow/cqrsflow/event"
)

// IsFailure reports whether a bug has caused a refusal. The log has no kind for that, but senders must not take it for
// the verdict of a business rule.
func (o *Outcome) IsFailure() bool {
	return o.Code == CodeInternal || o.Code == CodeStreamUndecodable || o.Code == CodeOutsideBoundary
}

// Err returns the error of a refusal for its sender: an *event.Rejection, or event.ErrInternal for a failure.
func (o *Outcome) Err() error {
	refusal := &event.Rejection{Code: o.Code, Message: o.Explanation(), Fields: o.Fields}
	if o.IsFailure() {
		return failure{refusal}
	}

	return refusal
}

// RefusalOf returns the code and the message of an error that wraps a result of [Outcome.Err], also of a failure.
func RefusalOf(err error) (*event.Rejection, bool) {
	if failed, ok := errors.AsType[failure](err); ok {
		return failed.refusal, true
	}

	return errors.AsType[*event.Rejection](err)
}

// failure hides a refusal from errors.As.
type failure struct{ refusal *event.Rejection }

func (f failure) Error() string { return f.refusal.Error() }

func (failure) Unwrap() error { return event.ErrInternal }
