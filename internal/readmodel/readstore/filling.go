package readstore

import (
	"context"
	"slices"
)

const filledSQL = `SELECT ARRAY(SELECT consumer FROM {meta}.consumers WHERE filled_version = active_version)`

// IsFilling reports whether a read model has never caught up with the log since it was created or lost. Call it after
// Wait, and before the query. It is false for a custom search index, which refuses searches in that state.
func (w *Waiter) IsFilling(model Model) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return isFilling(model, w.mu.filled)
}

// IsRefilling reports whether a read model is being filled in a database that has replaced the one that the Waiter
// knows, as a process can find after a freeze. Call it after the query. It sends a statement only if the pool has
// opened a connection since the checkpoints were read. Behind a pooler, where that says nothing, it is always false.
func (w *Waiter) IsRefilling(ctx context.Context, model Model) bool {
	known, _, _ := w.state()
	hasPooler := w.cfg.Direct.URL != "" || w.polling.Load()
	if hasPooler || (known != nil && !w.mayHaveMissedRestart()) {
		return false
	}

	var filled []string
	err := w.cfg.Pool.QueryRow(ctx, filledSQL).Scan(&filled)
	return err == nil && isFilling(model, filled) // An error must not hide the result, or the error, of the query.
}

func isFilling(model Model, filled []string) bool {
	name := model.Name
	if model.IsIndex {
		name = model.Mirrors
	}

	return name != "" && !slices.Contains(filled, name)
}

// setFilledLocked also notifies the watchers of the read models whose state has changed. The caller must hold w.mu.
func (w *Waiter) setFilledLocked(filled []string) {
	w.closeWatches(func(model Model) bool {
		return slices.Contains(w.mu.filled, model.Name) != slices.Contains(filled, model.Name)
	})
	w.mu.filled = filled
}
