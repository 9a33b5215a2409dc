package postgres

import (
	"testing"

	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// A complete partition must not hold later records, because they would use memory that other partitions need.
func TestBoundedSessionIgnoresLaterRecords(t *testing.T) {
	s := &boundedSession{end: rebuild.Checkpoint{Next: 10}} // without a session, so nothing can be stored
	if err := s.Apply(t.Context(), &readmodel.Batch{
		From: readmodel.Checkpoint{Next: 10},
		To:   readmodel.Checkpoint{Next: 12},
	}); err != nil {
		t.Error(err)
	}
}
