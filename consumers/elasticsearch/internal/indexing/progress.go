package indexing

import (
	"context"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// searchProgress implements readstore.ProgressWithFallback for full-text searches.
type searchProgress struct {
	index  readstore.Tracker // the progress of the search index
	rows   readstore.Tracker // the progress of the list in PostgreSQL
	states *States
}

var _ readstore.ProgressWithFallback = searchProgress{}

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

	if s.isVisible(after) {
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

// WaitUntilVisible waits for the index itself, even while it is unusable. The list cannot stand in here, because the
// index may be usable again for the next search, and still lack the positions.
func (s searchProgress) WaitUntilVisible(ctx context.Context, after []event.Position) error {
	if _, err := s.index.Wait(ctx, after); err != nil {
		return err
	}

	if s.isVisible(after) {
		return nil
	}

	return s.refreshUntilSuccess(ctx)
}

// refreshUntilSuccess repeats a refresh after any error, since an index that is being filled and a server that is down
// can both recover. If ctx ends first, it returns the error of the last refresh, or of ctx.
func (s searchProgress) refreshUntilSuccess(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err // a refresh is shared with other callers, and would not end with ctx
	}

	for {
		err := s.states.refresh(ctx)
		if err == nil {
			return nil
		}

		if backoff.Sleep(ctx, usablePollInterval) != nil {
			return err
		}
	}
}

// isVisible reports whether the index included the positions at the last refresh by this process. That is always true
// for positions in other logs.
func (s searchProgress) isVisible(after []event.Position) bool {
	var visible []event.Position
	if last := s.states.refresher.last.Load(); last != nil {
		visible = last.applied
	}

	return readstore.Covers(visible, s.states.SearchModel(), after)
}
