package source

import (
	"bytes"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	sourcev1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/source/v1"
	"github.com/cqrsflow/cqrsflow/decider"
)

// beginAttempt counts a login attempt as failed, unless the source must still wait because of earlier failures. It also
// discards failures that are older than FailureRetention.
func beginAttempt(
	cmd decider.CommandInfo,
	state *sourcev1.SourceState,
	begin *sourcev1.BeginAttempt,
) (decider.Events, error) {
	now := cmd.RecordedTime
	cutoff := now.Add(-FailureRetention)
	failures := slices.DeleteFunc(slices.Clone(state.GetAttempts()), countedBy(cutoff))

	policy := Attempts
	if begin.GetSite() {
		policy = SiteAttempts
	}

	if len(failures) > 0 {
		const exempt = false // Attempts from known devices do not reach a source.
		last := failures[len(failures)-1].GetCountedAt().AsTime()
		if err := policy.Check(len(failures), last, now, exempt); err != nil {
			return nil, err
		}
	}

	var events decider.Events
	if len(failures) < len(state.GetAttempts()) {
		events = append(events, &sourcev1.FailuresExpired{Cutoff: timestamppb.New(cutoff)})
	}

	return append(events, &sourcev1.AttemptBegun{
		Attempt: begin.GetAttempt(),
		Target:  begin.GetTarget(),
		BegunAt: timestamppb.New(now),
	}), nil
}

// withdrawAttempt discards an attempt in which nothing was verified.
func withdrawAttempt(
	_ decider.CommandInfo,
	state *sourcev1.SourceState,
	command *sourcev1.WithdrawAttempt,
) (decider.Events, error) {
	if !slices.ContainsFunc(state.GetAttempts(), hasID(command.GetAttempt())) {
		return nil, nil
	}

	return decider.Events{&sourcev1.AttemptWithdrawn{Attempt: command.GetAttempt()}}, nil
}

// clearFailures discards the attempts for one target, so that the typing errors of many users do not add up.
func clearFailures(
	_ decider.CommandInfo,
	state *sourcev1.SourceState,
	command *sourcev1.ClearFailures,
) (decider.Events, error) {
	if !slices.ContainsFunc(state.GetAttempts(), hasTarget(command.GetTarget())) {
		return nil, nil
	}

	return decider.Events{&sourcev1.FailuresCleared{Target: command.GetTarget()}}, nil
}

func hasID(id string) func(*sourcev1.Attempt) bool {
	return func(a *sourcev1.Attempt) bool { return a.GetAttempt() == id }
}

func hasTarget(target []byte) func(*sourcev1.Attempt) bool {
	return func(a *sourcev1.Attempt) bool { return bytes.Equal(a.GetTarget(), target) }
}

// countedBy matches the attempts that were counted at or before the cutoff.
func countedBy(cutoff time.Time) func(*sourcev1.Attempt) bool {
	return func(a *sourcev1.Attempt) bool { return !a.GetCountedAt().AsTime().After(cutoff) }
}
