package mirror

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/internal/elastic"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgmodel"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
)

// tolerated is how many records of a partition the index may be behind the rows.
const tolerated = 10_000

// usable finds the index of the active version, and its positions. There is none if the index is still being filled, is
// far behind the rows, or was made of rows of another schema version.
const usable = `WITH active AS (SELECT v.* FROM {meta}.projections p JOIN {meta}.versions v ON v.projection = p.projection AND v.version = p.active_version)
	SELECT suffix, ARRAY(SELECT (i.aggregate, i.partition, i.command_offset) FROM {meta}.checkpoints i WHERE (i.projection, i.version) = (x.projection, x.version))
	FROM %s, active AS rows, active AS x
	WHERE filled AND rows.projection = $1 AND x.projection = $2 AND x.schema_version = rows.schema_version + $3 AND NOT EXISTS (
		SELECT FROM {meta}.checkpoints r LEFT JOIN {meta}.checkpoints i
			ON i.projection = x.projection AND i.version = x.version AND (i.aggregate, i.source, i.partition) = (r.aggregate, r.source, r.partition)
		WHERE r.projection = rows.projection AND r.version = rows.version AND r.next_offset > coalesce(i.next_offset, 0) + $4)`

// indexAt is an index, and the positions that it has applied.
type indexAt struct {
	name    string
	through []event.Position
}

// current returns the index to search.
func (s *States) current(ctx context.Context) (indexAt, error) {
	var suffix string
	var through []event.Position
	name := s.of.Name() + pgmodel.MirrorSuffix
	err := s.pool.QueryRow(ctx, fmt.Sprintf(usable, pgx.Identifier{s.pool.Views(), name}.Sanitize()), s.of.Name(),
		name, elastic.Definition, tolerated).Scan(&suffix, &through)
	if errors.Is(err, pgx.ErrNoRows) {
		return indexAt{}, fmt.Errorf("%w: the search index is being filled", event.ErrUnavailable)
	}

	return indexAt{s.index.Name(name + "-" + suffix), through}, readstore.StoreError(ctx, "find the index", err)
}

// searchProgress tells how far a list is for searches by words.
type searchProgress struct {
	index, rows readstore.Tracker
	of          *States
}

// Searched returns how far the list is for searches by words.
func (s *States) Searched(w *readstore.Waiter) readstore.Progress {
	return searchProgress{w.Of(s.Model(true)), w.Of(s.Model(false)), s}
}

// Wait is Waiter.Wait for the index, or for the rows if there is none to use. A later search with the positions in
// StateFilter.After finds everything up to them.
func (s searchProgress) Wait(ctx context.Context, after []event.Position) ([]event.Position, error) {
	if len(after) == 0 {
		return s.index.Wait(ctx, after)
	}

	if last := s.of.fresh.last.Load(); last != nil && readstore.Covers(last.through, s.of.Model(true), after) {
		// it shows them already; should it have been replaced since, PostgreSQL will find the words
		return s.rows.Wait(ctx, after)
	}

	if s.of.refresh(ctx) == nil { // it answers
		if through, err := s.index.Wait(ctx, after); err != nil || s.of.refresh(ctx) == nil {
			return through, err
		}
	}

	return s.rows.Wait(ctx, after) // PostgreSQL will find the words
}

// refresh makes everything that the index has visible to searches.
func (s *States) refresh(ctx context.Context) error {
	return s.fresh.do(func() (indexAt, error) {
		ctx, stop := context.WithTimeout(context.WithoutCancel(ctx), patience) // others share the result
		defer stop()
		now, err := s.current(ctx)
		if err == nil {
			err = s.index.Refresh(ctx, now.name)
		}

		return now, err
	})
}

// refresher lets those who wait for a refresh at the same time share one.
type refresher struct {
	begun atomic.Int64
	last  atomic.Pointer[indexAt] // before the last one that has succeeded
	mu    sync.Mutex
	err   error // of the last one
}

// do refreshes, unless a refresh has begun after the call. Its failure counts, too, or callers would wait in turn for
// an index that hangs.
func (r *refresher) do(refresh func() (indexAt, error)) error {
	asked := r.begun.Load()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.begun.Load() == asked {
		r.begun.Add(1)
		var before indexAt
		before, r.err = refresh()
		if r.err == nil {
			r.last.Store(&before)
		}
	}

	return r.err
}

// shown returns the positions that searches in an index are known to see.
func (r *refresher) shown(index string) []event.Position {
	if last := r.last.Load(); last != nil && last.name == index {
		return last.through
	}

	return nil
}
