package indexing

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/internal/elastic"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// A built-in index may lag behind its list by maxLag records in a partition, and by maxDelay. If it has not advanced
// for maxDelay, the limit is maxStalledLag, which allows for the first events after an idle time.
const (
	maxStalledLag = 20
	maxLag        = 10_000
	maxDelay      = 3 * time.Second
)

// usablePollInterval is the pause between two checks by a caller who waits for an index to become usable.
const usablePollInterval = 250 * time.Millisecond

// The reasons why an index cannot be searched.
const (
	errNotCreated   = readstore.IndexError("The search index has not been created yet.")
	errFilling      = readstore.IndexError("The search index is being filled.")
	errFailing      = readstore.IndexError("The search index is out of date, because it does not accept changes.")
	errOtherRelease = readstore.IndexError("Another release has built the search index.")
	errBehind       = readstore.IndexError("The search index is behind.")
)

// checkUsable returns the reason why searches must not use an index. A custom index may lag like any read model.
// A built-in index must be current, because PostgreSQL can search instead.
func (x Index) checkUsable(current status) error {
	isTooLate := func(list, index checkpoint) bool {
		lag := list.Next - index.Next
		isStalled := lag > maxStalledLag && current.now.Sub(index.UpdatedAt) > maxDelay
		return lag > maxLag || isStalled || current.now.Sub(list.UpdatedAt) > maxDelay
	}
	switch {
	case current.isFailing():
		return errFailing
	case !current.isFilled && current.identity == "":
		return errNotCreated
	case !current.isFilled:
		return errFilling
	case x.Custom != nil:
		return nil
	case current.own.schemaVersion != current.lists[x.List.Name()].schemaVersion+elastic.Definition:
		return errFilling
	case current.lags(isTooLate):
		return errBehind
	default:
		return nil
	}
}

// activeIndex finds and refreshes the index that searches use. It is safe for concurrent use.
type activeIndex struct {
	db        pg.DB
	index     Index
	refresher refresher
}

// indexState contains the name of an index, and the positions that it has applied.
type indexState struct {
	name    string
	applied []event.Position
	// isOfThisRelease is false if the index may have other fields than this release expects.
	isOfThisRelease bool
}

// find returns the index to search.
func (a *activeIndex) find(ctx context.Context) (indexState, error) {
	current, err := a.index.readStatus(ctx, a.db, activeVersion)
	if pg.IsMissing(pg.SQLState(err)) {
		return indexState{}, errNotCreated
	}
	if err != nil {
		return indexState{}, err
	}

	state := indexState{
		name:            current.name,
		applied:         current.own.positions(),
		isOfThisRelease: current.own.schemaVersion == a.index.SchemaVersion(),
	}
	return state, a.index.checkUsable(current)
}

// refresh makes all documents of the index visible to searches.
func (a *activeIndex) refresh(ctx context.Context) error {
	return a.refresher.do(func() (indexState, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), indexTimeout) // other callers share the result
		defer cancel()
		active, err := a.find(ctx)
		if err != nil {
			return active, err
		}

		return active, explainOutage(a.index.Client.Refresh(ctx, active.name))
	})
}

// refreshAfterSwitch refreshes the active index if this process has last refreshed another one. A caller may have
// waited for that former index, and expects to find the same documents in the new one.
func (a *activeIndex) refreshAfterSwitch(ctx context.Context, active indexState) error {
	last := a.refresher.last.Load()
	if last == nil || last.name == active.name {
		return nil
	}

	return a.refresh(ctx)
}

// Refresh makes all documents of the active version visible. It fails unless searches can use that version, also
// through the alias of a custom index.
func (x Index) Refresh(ctx context.Context, db pg.DB) error {
	active := activeIndex{db: db, index: x}
	if err := active.refresh(ctx); err != nil || x.Custom == nil {
		return x.explainUnusable(ctx, err)
	}

	aliases, err := x.Client.Aliases(ctx, x.Name()+"-")
	if err == nil && !aliases.Has(active.refresher.last.Load().name, x.Client.Name(x.Name())) {
		return fmt.Errorf("%w: the alias does not show the active version yet", event.ErrUnavailable)
	}

	return err
}

// IsBuilt reports whether the active version is known to have been created with this release's schema version.
func (x Index) IsBuilt(ctx context.Context, db pg.DB) bool {
	current, err := x.readStatus(ctx, db, activeVersion)
	return err == nil && current.identity != "" && current.own.schemaVersion == x.SchemaVersion()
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
