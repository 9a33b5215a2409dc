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

func beginAttempt(cmd decider.Command, state *sourcev1.SourceState, c *sourcev1.BeginAttempt) (decider.Events, error) {
	now := cmd.RecordedTime
	if openAttemptIndex(state, c.GetAttempt()) >= 0 {
		return nil, event.Reject(CodeAttemptExists, "attempt %s is already open", c.GetAttempt())
	}

	timestamp := timestamppb.New(now)
	var lastCountedAt time.Time
	if state.GetCountedAt() != nil {
		lastCountedAt = state.GetCountedAt().AsTime()
	}

	// After FailureRetention, all open attempts have expired as well.
	forgotten := failureCount(state) > 0 && now.Sub(lastCountedAt) >= FailureRetention
	if !forgotten {
		if err := Attempts.Check(failureCount(state), lastCountedAt, now, false); err != nil {
			return nil, err
		}
	}

	var events decider.Events
	for _, o := range state.GetOpen() {
		if !now.Before(o.GetExpiresAt().AsTime()) {
			events = append(events, &sourcev1.AttemptExpired{Attempt: o.GetAttempt(), NoticedAt: timestamp})
		}
	}

	if forgotten {
		events = append(events, &sourcev1.FailuresForgotten{
			Failures:    int32(failureCount(state)),
			ForgottenAt: timestamp,
		})
	}

	return append(events, &sourcev1.AttemptBegun{
		Attempt:   c.GetAttempt(),
		BegunAt:   timestamp,
		ExpiresAt: timestamppb.New(now.Add(throttle.AttemptTimeout)),
	}), nil
}

func completeAttempt(
	cmd decider.Command,
	state *sourcev1.SourceState,
	c *sourcev1.CompleteAttempt,
) (decider.Events, error) {
	now := cmd.RecordedTime
	i := openAttemptIndex(state, c.GetAttempt())
	switch {
	case i < 0:
		return nil, event.Reject(CodeAttemptNotFound, "no attempt %s is open", c.GetAttempt())
	case !now.Before(state.GetOpen()[i].GetExpiresAt().AsTime()):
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

// failureCount returns the number of attempts that count as failed. An open attempt counts as failed until it succeeds.
func failureCount(s *sourcev1.SourceState) int { return int(s.GetFailures()) + len(s.GetOpen()) }
