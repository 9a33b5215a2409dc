package readstore

import (
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
)

// watch is a read model that somebody watches. All who watch the same one share it, and it is forgotten when it has
// moved.
type watch struct {
	model Model
	moved chan struct{}
}

// Watch returns how far a read model is, and a channel that is closed when that has changed, within Recheck. So whoever
// reads the model after the call misses no event. The channel is also closed when PostgreSQL is lost, and when it is
// back. A rebuild, or a retry of parked events, changes rows without that.
func (w *Waiter) Watch(m Model) (at []event.Position, moved <-chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	i := slices.IndexFunc(w.mu.watches, func(x watch) bool {
		return x.model.Name == m.Name && slices.Equal(x.model.Aggregates, m.Aggregates)
	})
	if i < 0 {
		i = len(w.mu.watches)
		w.mu.watches = append(w.mu.watches, watch{m, make(chan struct{})})
		w.wake()
	}

	return through(w.mu.marks[m.Name], m), w.mu.watches[i].moved
}

func (w *Waiter) watched() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.mu.watches) > 0
}

// notify closes the channels of the read models that have moved. The caller holds the lock, and has not stored the new
// marks yet.
func (w *Waiter) notify(now marks) {
	w.mu.watches = slices.DeleteFunc(w.mu.watches, func(x watch) bool {
		moved := !slices.Equal(through(w.mu.marks[x.model.Name], x.model), through(now[x.model.Name], x.model))
		if moved {
			close(x.moved)
		}

		return moved
	})
}
