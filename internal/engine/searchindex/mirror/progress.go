package mirror

import (
	"context"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
)

// searchProgress implements readstore.Progress for full-text searches.
type searchProgress struct {
	index  readstore.Tracker // the progress of the search index
	rows   readstore.Tracker // the progress of the list in PostgreSQL
	states *States
}

// SearchProgress returns the progress of the read model that serves full-text searches.
func (s *States) SearchProgress(w *readstore.Waiter) readstore.Progress {
	return searchProgress{index: w.Of(s.SearchModel()), rows: w.Of(s.Model()), states: s}
}

// Wait waits for the index, or for the list if the index is unusable or slow. If a later search passes the same
// positions in StateFilter.After, its result includes all events up to these positions.
func (s searchProgress) Wait(ctx context.Context, after []event.Position) ([]event.Position, error) {
	if len(after) == 0 {
		return s.index.Wait(ctx, after)
	}

	last := s.states.refresher.last.Load()
	if last != nil && readstore.Covers(last.applied, s.states.SearchModel(), after) {
		// Searches in the index already include the positions. Wait for the list anyway, because the search falls back
		// to PostgreSQL if the index has been replaced since the last refresh.
		return s.rows.Wait(ctx, after)
	}

	// The first refresh verifies that the index is available. The second makes the awaited documents visible.
	if s.states.refresh(ctx) == nil {
		indexCtx, cancel := context.WithTimeout(ctx, indexTimeout)
		defer cancel()
		applied, err := s.index.Wait(indexCtx, after)
		if err == nil && s.states.refresh(ctx) == nil {
			return applied, nil
		}
	}

	return s.rows.Wait(ctx, after) // the search falls back to PostgreSQL
}
