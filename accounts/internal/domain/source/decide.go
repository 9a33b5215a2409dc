package source

import (
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/accounts/internal/domain/throttle"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	sourcev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/accounts/source/v1"
)

func beginAttempt(cmd decider.Command, s *sourcev1.SourceState, c *sourcev1.BeginAttempt) (decider.Events, error) {
	now := cmd.RecordedTime
	if openAttemptIndex(s, c.GetAttempt()) >= 0 {
		return nil, event.Reject(CodeAttemptExists, "attempt %s is already open", c.GetAttempt())
	}

	at := timestamppb.New(now)
	var last time.Time
	if s.GetCountedAt() != nil {
		last = s.GetCountedAt().AsTime()
	}

	// By then, all open attempts have expired, too.
	forgotten := failureCount(s) > 0 && now.Sub(last) >= FailureRetention
	if !forgotten {
		if err := Attempts.Check(failureCount(s), last, now, false); err != nil {
			return nil, err
		}
	}

	var events decider.Events
	for _, o := range s.GetOpen() {
		if !now.Before(o.GetExpiresAt().AsTime()) {
			events = append(events, &sourcev1.AttemptExpired{Attempt: o.GetAttempt(), NoticedAt: at})
		}
	}

	if forgotten {
		events = append(events, &sourcev1.FailuresForgotten{Failures: int32(failureCount(s)), ForgottenAt: at})
	}

	return append(events, &sourcev1.AttemptBegun{
		Attempt:   c.GetAttempt(),
		BegunAt:   at,
		ExpiresAt: timestamppb.New(now.Add(throttle.AttemptTimeout)),
	}), nil
}

func completeAttempt(
	cmd decider.Command,
	s *sourcev1.SourceState,
	c *sourcev1.CompleteAttempt,
) (decider.Events, error) {
	now := cmd.RecordedTime
	i := openAttemptIndex(s, c.GetAttempt())
	switch {
	case i < 0:
		return nil, event.Reject(CodeAttemptNotFound, "no attempt %s is open", c.GetAttempt())
	case !now.Before(s.GetOpen()[i].GetExpiresAt().AsTime()):
		return nil, event.Reject(CodeAttemptExpired, "attempt %s took longer than %v",
			c.GetAttempt(), throttle.AttemptTimeout)
	case c.GetResult() == "withdrawn":
		return decider.Events{
			&sourcev1.AttemptWithdrawn{Attempt: c.GetAttempt(), WithdrawnAt: timestamppb.New(now)},
		}, nil
	case c.GetResult() == "succeeded":
		return decider.Events{
			&sourcev1.AttemptSucceeded{Attempt: c.GetAttempt(), SucceededAt: timestamppb.New(now)},
		}, nil
	}

	return decider.Events{&sourcev1.AttemptFailed{Attempt: c.GetAttempt(), FailedAt: timestamppb.New(now)}}, nil
}

func openAttemptIndex(s *sourcev1.SourceState, attempt string) int {
	return slices.IndexFunc(s.GetOpen(), func(o *sourcev1.OpenAttempt) bool { return o.GetAttempt() == attempt })
}

// failureCount returns how many attempts count as failed. Open ones do until they have succeeded.
func failureCount(s *sourcev1.SourceState) int { return int(s.GetFailures()) + len(s.GetOpen()) }
