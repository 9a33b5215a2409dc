package source

import (
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/domain/throttle"
	sourcev1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/source/v1"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
)

// beginAttempt opens a login attempt, unless the source must still wait because of earlier failures. It also records
// which open attempts have expired, and discards failures that are older than FailureRetention.
func beginAttempt(
	cmd decider.CommandInfo,
	state *sourcev1.SourceState,
	begin *sourcev1.BeginAttempt,
) (decider.Events, error) {
	now := cmd.RecordedTime
	if openAttemptIndex(state, begin.GetAttempt()) >= 0 {
		return nil, event.Reject(CodeAttemptExists, "attempt %s is already open", begin.GetAttempt())
	}

	timestamp := timestamppb.New(now)
	var lastCountedAt time.Time
	if state.GetCountedAt() != nil {
		lastCountedAt = state.GetCountedAt().AsTime()
	}

	// After FailureRetention, all open attempts have expired as well.
	failuresExpired := failureCount(state) > 0 && now.Sub(lastCountedAt) >= FailureRetention
	if !failuresExpired {
		const exempt = false // The delay applies to every attempt from a source.
		if err := Attempts.Check(failureCount(state), lastCountedAt, now, exempt); err != nil {
			return nil, err
		}
	}

	var events decider.Events
	for _, open := range state.GetOpen() {
		if !now.Before(open.GetExpiresAt().AsTime()) {
			events = append(events, &sourcev1.AttemptExpired{Attempt: open.GetAttempt(), NoticedAt: timestamp})
		}
	}

	if failuresExpired {
		events = append(events, &sourcev1.FailuresForgotten{
			Failures:    int32(failureCount(state)),
			ForgottenAt: timestamp,
		})
	}

	return append(events, &sourcev1.AttemptBegun{
		Attempt:   begin.GetAttempt(),
		BegunAt:   timestamp,
		ExpiresAt: timestamppb.New(now.Add(throttle.AttemptTimeout)),
	}), nil
}

// completeAttempt records the result of an open attempt.
func completeAttempt(
	cmd decider.CommandInfo,
	state *sourcev1.SourceState,
	completion *sourcev1.CompleteAttempt,
) (decider.Events, error) {
	now := cmd.RecordedTime
	i := openAttemptIndex(state, completion.GetAttempt())
	switch {
	case i < 0:
		return nil, event.Reject(CodeAttemptNotFound, "no attempt %s is open", completion.GetAttempt())
	case !now.Before(state.GetOpen()[i].GetExpiresAt().AsTime()):
		return nil, event.Reject(CodeAttemptExpired, "attempt %s took longer than %v",
			completion.GetAttempt(), throttle.AttemptTimeout)
	case completion.GetResult() == "withdrawn":
		return decider.Events{
			&sourcev1.AttemptWithdrawn{Attempt: completion.GetAttempt(), WithdrawnAt: timestamppb.New(now)},
		}, nil
	case completion.GetResult() == "succeeded":
		return decider.Events{
			&sourcev1.AttemptSucceeded{Attempt: completion.GetAttempt(), SucceededAt: timestamppb.New(now)},
		}, nil
	}

	return decider.Events{
		&sourcev1.AttemptFailed{Attempt: completion.GetAttempt(), FailedAt: timestamppb.New(now)},
	}, nil
}

// openAttemptIndex returns the index of the open attempt with the given ID, or -1.
func openAttemptIndex(s *sourcev1.SourceState, attempt string) int {
	return slices.IndexFunc(s.GetOpen(), func(o *sourcev1.OpenAttempt) bool { return o.GetAttempt() == attempt })
}

// failureCount returns the number of attempts that count as failed. An open attempt counts as failed until it succeeds.
func failureCount(s *sourcev1.SourceState) int { return int(s.GetFailures()) + len(s.GetOpen()) }
