package source

import (
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	sourcev1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/source/v1"
	"github.com/cqrsflow/cqrsflow/decider"
)

// eventHandlers apply the events.
var eventHandlers = []decider.Option{
	apply(func(s *sourcev1.SourceState, e *sourcev1.AttemptBegun) {
		s.Open = append(s.Open, &sourcev1.OpenAttempt{Attempt: e.GetAttempt(), ExpiresAt: e.GetExpiresAt()})
		s.CountedAt = e.GetBegunAt()
	}),
	apply(func(s *sourcev1.SourceState, e *sourcev1.AttemptFailed) {
		closeAttempt(s, e.GetAttempt())
		s.Failures++
		s.CountedAt = e.GetFailedAt()
	}),
	apply(func(s *sourcev1.SourceState, e *sourcev1.AttemptWithdrawn) { closeAttempt(s, e.GetAttempt()) }),
	apply(func(s *sourcev1.SourceState, e *sourcev1.AttemptExpired) {
		// The attempt has counted as a failure since it began, so its expiry does not start another delay.
		closeAttempt(s, e.GetAttempt())
		s.Failures++
	}),
	apply(func(s *sourcev1.SourceState, e *sourcev1.AttemptSucceeded) {
		closeAttempt(s, e.GetAttempt())
		s.Failures = 0
	}),
	apply(func(s *sourcev1.SourceState, _ *sourcev1.FailuresForgotten) { s.Failures = 0 }),
}

// apply registers the handler of an event. After the handler has run, it updates the time at which the next attempt may
// begin.
func apply[E proto.Message](f func(*sourcev1.SourceState, E)) decider.Option {
	return decider.Apply(func(s *sourcev1.SourceState, e E) {
		f(s, e)
		s.RetryAt = nil
		if wait := Attempts.Delay(failureCount(s)); wait > 0 && s.CountedAt != nil {
			s.RetryAt = timestamppb.New(s.CountedAt.AsTime().Add(wait))
		}
	})
}

// closeAttempt removes an attempt from the list of open attempts.
func closeAttempt(s *sourcev1.SourceState, attempt string) {
	if i := openAttemptIndex(s, attempt); i >= 0 {
		s.Open = append(s.Open[:i], s.Open[i+1:]...)
	}
}
