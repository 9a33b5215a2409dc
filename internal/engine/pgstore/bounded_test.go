package pgstore

import (
	"testing"

	"github.com/cqrsflow/cqrsflow/internal/engine/pgmodel"
)

// A complete partition must not hold later records, because they would use memory that other partitions need.
func TestBoundedSessionIgnoresLaterRecords(t *testing.T) {
	s := &boundedSession{end: 10} // without a session, so nothing can be stored
	if err := s.Apply(t.Context(), &pgmodel.Batch{
		From: pgmodel.Checkpoint{Next: 10},
		To:   pgmodel.Checkpoint{Next: 12},
	}); err != nil {
		t.Error(err)
	}
}
