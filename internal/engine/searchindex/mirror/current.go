package mirror

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/engine/pgmodel"
	"github.com/cqrsflow/cqrsflow/internal/engine/searchindex/elastic"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
)

// maxLag is the number of records per partition by which the index may lag behind the list.
const maxLag = 10_000

// usableIndexSQL selects the index of the active version, and its positions. It returns no row if the index is still
// being filled, is far behind the list, or was built from rows of another schema version.
//
// The statement uses these aliases:
//   - rows: the active version of the list
//   - r: the checkpoints of the list
//   - x: the active version of the index
//   - i: the checkpoints of the index
const usableIndexSQL = `WITH active AS (SELECT v.* FROM {meta}.consumers p
		JOIN {meta}.versions v ON v.consumer = p.consumer AND v.version = p.active_version)
	SELECT suffix, ARRAY(SELECT (i.aggregate, i.partition, i.command_offset) FROM {meta}.checkpoints i
		WHERE (i.consumer, i.version) = (x.consumer, x.version))
	FROM %s, active AS rows, active AS x
	WHERE filled AND rows.consumer = $1 AND x.consumer = $2 AND x.schema_version = rows.schema_version + $3
	AND NOT EXISTS (
		SELECT FROM {meta}.checkpoints r LEFT JOIN {meta}.checkpoints i
			ON i.consumer = x.consumer AND i.version = x.version
			AND (i.aggregate, i.source, i.partition) = (r.aggregate, r.source, r.partition)
		WHERE r.consumer = rows.consumer AND r.version = rows.version
			AND r.next_offset > coalesce(i.next_offset, 0) + $4)`

// indexState contains the name of an index, and the positions that it has applied.
type indexState struct {
	name    string
	applied []event.Position
}

// activeIndex returns the index to search.
func (s *States) activeIndex(ctx context.Context) (indexState, error) {
	var suffix string
	var applied []event.Position
	name := s.list.Name() + pgmodel.MirrorSuffix
	sql := fmt.Sprintf(usableIndexSQL, pgx.Identifier{s.pool.Views(), name}.Sanitize())
	err := s.pool.QueryRow(ctx, sql, s.list.Name(), name, elastic.Definition, maxLag).Scan(&suffix, &applied)
	if errors.Is(err, pgx.ErrNoRows) {
		return indexState{}, fmt.Errorf("%w: the search index is being filled", event.ErrUnavailable)
	}

	index := indexState{name: s.index.Name(name + "-" + suffix), applied: applied}
	return index, readstore.StoreError(ctx, "find the index", err)
}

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

// Wait waits for the index, or for the list if the index is not usable. If a later search passes the same positions in
// StateFilter.After, its result includes all events up to these positions.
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
		applied, err := s.index.Wait(ctx, after)
		if err != nil {
			return applied, err
		}
		if s.states.refresh(ctx) == nil {
			return applied, nil
		}
	}

	return s.rows.Wait(ctx, after) // the search falls back to PostgreSQL
}

// refresh makes all documents of the index visible to searches.
func (s *States) refresh(ctx context.Context) error {
	return s.refresher.do(func() (indexState, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), indexTimeout) // other callers share the result
		defer cancel()
		active, err := s.activeIndex(ctx)
		if err != nil {
			return active, err
		}

		return active, s.index.Refresh(ctx, active.name)
	})
}

// refresher lets concurrent callers share one refresh.
type refresher struct {
	begun atomic.Int64               // the number of refreshes that have begun
	last  atomic.Pointer[indexState] // the state of the index before the last successful refresh
	mu    sync.Mutex                 // held during a refresh; guards err
	err   error                      // the result of the last refresh
}

// do calls refresh, unless another refresh has begun since do was called. In that case it returns the other refresh's
// result, even a failure. If each caller tried again after a failure, the callers would wait one after the other for an
// index that hangs.
func (r *refresher) do(refresh func() (indexState, error)) error {
	begunAtCall := r.begun.Load()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.begun.Load() == begunAtCall {
		r.begun.Add(1)
		var before indexState
		before, r.err = refresh()
		if r.err == nil {
			r.last.Store(&before)
		}
	}

	return r.err
}

// visiblePositions returns the positions that searches in an index are known to see.
func (r *refresher) visiblePositions(index string) []event.Position {
	if last := r.last.Load(); last != nil && last.name == index {
		return last.applied
	}

	return nil
}
