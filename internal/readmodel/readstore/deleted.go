package readstore

import (
	"context"
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/protobuf/personal"
)

// ErrDeleted is the error of History.State for a deleted stream. It wraps event.ErrNotFound and has the same text, so
// that clients cannot tell a deleted stream from one that has never existed.
var ErrDeleted = fmt.Errorf("%w", event.ErrNotFound)

// The views of the history's events. Only the second has the events of deleted streams.
const (
	servedEvents   = `{views}.all_history_events `
	recordedEvents = `{views}.all_history_events_with_deleted `
)

// eventsView returns the view from which a caller reads a stream. A subscriber's handler can still read the past of a
// deleted stream, because a deletion must not change the effects of earlier events.
func eventsView(ctx context.Context) string {
	if _, isHandler := personal.HandlingOf(ctx); isHandler {
		return recordedEvents
	}

	return servedEvents
}

// IsDeleted reports whether the history has the deletion of a stream.
func (h *History) IsDeleted(ctx context.Context, aggregate string, stream event.StreamID) (bool, error) {
	_, address, err := h.resolveStream(ctx, aggregate, stream)
	if err != nil {
		return false, err
	}

	// The type is a literal, so that PostgreSQL can use the partial index.
	const sql = `SELECT EXISTS (SELECT FROM ` + recordedEvents + whereStream +
		`AND type = '` + aggregates.DeletedType + `')`
	var isDeleted bool
	err = h.pool.QueryRow(ctx, sql, aggregate, string(stream), address.Tenant).Scan(&isDeleted)
	return isDeleted, StoreError(ctx, "look for the deletion of "+address.String(), err)
}

func deleted(aggregate string, stream event.StreamID) error {
	return fmt.Errorf("stream %s/%s: %w", aggregate, stream, ErrDeleted)
}
