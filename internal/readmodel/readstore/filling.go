package readstore

import (
	"slices"
)

const filledSQL = `SELECT ARRAY(SELECT consumer FROM {meta}.consumers WHERE filled_version = active_version)`

// IsFilling reports whether a read model has never caught up with the log since it was created or lost. Call it after
// Wait, and before the query. It is false for a custom search index, which refuses searches in that state.
func (w *Waiter) IsFilling(model Model) bool {
	name := model.Name
	if model.IsIndex {
		name = model.Mirrors
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	return name != "" && !slices.Contains(w.mu.filled, name)
}

// setFilledLocked also notifies the watchers of the read models whose state has changed. The caller must hold w.mu.
func (w *Waiter) setFilledLocked(filled []string) {
	w.mu.watches = slices.DeleteFunc(w.mu.watches, func(entry watch) bool {
		hasChanged := slices.Contains(w.mu.filled, entry.model.Name) != slices.Contains(filled, entry.model.Name)
		if hasChanged {
			close(entry.moved)
		}

		return hasChanged
	})
	w.mu.filled = filled
}
