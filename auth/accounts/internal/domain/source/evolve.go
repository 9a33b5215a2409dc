package source

import (
	"slices"

	sourcev1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/source/v1"
	"github.com/cqrsflow/cqrsflow/decider"
)

// eventHandlers apply the events.
var eventHandlers = []decider.Option{
	decider.Apply(countAttempt),
	decider.Apply(func(s *sourcev1.SourceState, e *sourcev1.AttemptWithdrawn) {
		s.Attempts = slices.DeleteFunc(s.Attempts, hasID(e.GetAttempt()))
	}),
	decider.Apply(func(s *sourcev1.SourceState, e *sourcev1.FailuresCleared) {
		s.Attempts = slices.DeleteFunc(s.Attempts, hasTarget(e.GetTarget()))
	}),
	decider.Apply(func(s *sourcev1.SourceState, e *sourcev1.FailuresExpired) {
		s.Attempts = slices.DeleteFunc(s.Attempts, countedBy(e.GetCutoff().AsTime()))
	}),
}

// countAttempt adds an attempt. If its target already has MaxFailuresPerTarget failures, it renews the oldest of them
// instead, so that the source's delay still applies to the next attempt.
func countAttempt(s *sourcev1.SourceState, e *sourcev1.AttemptBegun) {
	attempt := &sourcev1.Attempt{Attempt: e.GetAttempt(), Target: e.GetTarget(), CountedAt: e.GetBegunAt()}
	isSameTarget := hasTarget(e.GetTarget())
	var earlier []int
	for i, other := range s.Attempts {
		if isSameTarget(other) {
			earlier = append(earlier, i)
		}
	}

	if len(earlier) >= MaxFailuresPerTarget {
		oldest := earlier[0]
		// The failure keeps its ID, because withdrawing the new attempt must not remove it.
		attempt.Attempt = s.Attempts[oldest].GetAttempt()
		s.Attempts = slices.Delete(s.Attempts, oldest, oldest+1)
	}

	s.Attempts = append(s.Attempts, attempt)
}
