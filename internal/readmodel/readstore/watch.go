package readstore

import (
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
)

// watch is a subscription to the progress of a read model. All watchers of a read model share one watch, which is
// removed when the read model advances.
type watch struct {
	model Model
	moved chan struct{} // closed when the read model advances
}

// Watch returns the positions of a read model, and a channel that is closed within Recheck after the positions change.
// A caller that reads the model after the call therefore misses no event. The channel is also closed when PostgreSQL
// becomes unavailable or available again. It is not closed when a rebuild or a retry of dead letters changes rows.
func (w *Waiter) Watch(model Model) (at []event.Position, moved <-chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	i := slices.IndexFunc(w.mu.watches, func(entry watch) bool { return isSameWatch(entry.model, model) })
	if i < 0 {
		i = len(w.mu.watches)
		w.mu.watches = append(w.mu.watches, watch{model, make(chan struct{})})
		w.wake()
	}

	return appliedPositions(w.mu.checkpoints[model.Name], model), w.mu.watches[i].moved
}

func isSameWatch(a, b Model) bool {
	return a.Name == b.Name && slices.Equal(a.Aggregates, b.Aggregates) &&
		slices.EqualFunc(a.Joins, b.Joins, isSameWatch)
}

// closeWatches ends the watches of which a read model has changed. The caller must hold w.mu.
func (w *Waiter) closeWatches(hasChanged func(Model) bool) {
	w.mu.watches = slices.DeleteFunc(w.mu.watches, func(entry watch) bool {
		isDue := hasChanged(entry.model) || slices.ContainsFunc(entry.model.Joins, hasChanged)
		if isDue {
			close(entry.moved)
		}

		return isDue
	})
}

func (w *Waiter) hasWatchers() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.mu.watches) > 0
}

// notify closes the channels of the read models whose positions have changed. The caller holds the lock, and has not
// stored the latest checkpoints yet.
func (w *Waiter) notify(latest checkpoints) {
	w.closeWatches(func(model Model) bool {
		before := appliedPositions(w.mu.checkpoints[model.Name], model)
		return !slices.Equal(before, appliedPositions(latest[model.Name], model))
	})
}
