package pgstore

import (
	"testing"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
)

// A partition that is complete must not hold what comes later, because that would take the memory of the others.
func TestUntilIgnoresWhatComesLater(t *testing.T) {
	s := &boundedSession{end: 10} // without a session, so nothing can be stored
	if err := s.Apply(t.Context(), &runner.Batch{
		From: runner.Checkpoint{Next: 10},
		To:   runner.Checkpoint{Next: 12},
	}); err != nil {
		t.Error(err)
	}
}
