package readstore

import (
	"context"
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
)

// ErrDeleted is the error of History.State for a deleted stream. It wraps event.ErrNotFound and has the same text, so
// that clients cannot tell a deleted stream from one that has never existed.
var ErrDeleted = fmt.Errorf("%w", event.ErrNotFound)

// The views of the history's events. Only the second has the events of deleted streams.
const (
	servedEvents   = `{views}.all_history_events `
	recordedEvents = `{views}.all_history_events_with_deleted `
)

// These follow FROM, and select the events of one stream. Further conditions can follow.
const (
	recordedStream = recordedEvents + whereStream
	// servedStream checks for a deletion once. PostgreSQL expects the check of servedEvents to remove nearly all events
	// of a stream, and would therefore read and sort them all for each page.
	servedStream = recordedStream + `AND NOT ` + isDeletedSQL
)

// isDeletedSQL has the type as a literal, so that PostgreSQL can use the partial index.
const isDeletedSQL = `EXISTS (SELECT FROM ` + recordedStream + `AND type = '` + aggregates.DeletedType + `') `

// visibleStream selects the events of a stream that a caller may read. A subscriber's handler can still read the past
// of a deleted stream, because a deletion must not change the effects of earlier events.
func visibleStream(ctx context.Context) string {
	if _, isHandler := personal.HandlingOf(ctx); isHandler {
		return recordedStream
	}

	return servedStream
}

// IsDeleted reports whether the history has the deletion of a stream.
func (h *History) IsDeleted(ctx context.Context, aggregate string, stream event.StreamID) (bool, error) {
	_, address, err := h.resolveStream(ctx, aggregate, stream)
	if err != nil {
		return false, err
	}

	var isDeleted bool
	err = h.pool.QueryRow(ctx, `SELECT `+isDeletedSQL, aggregate, string(stream), address.Tenant).Scan(&isDeleted)
	return isDeleted, StoreError(ctx, "look for the deletion of "+address.String(), err)
}

func deleted(aggregate string, stream event.StreamID) error {
	return fmt.Errorf("stream %s/%s: %w", aggregate, stream, ErrDeleted)
}
