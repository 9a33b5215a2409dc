package readstore

import (
	"context"
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
)

// DeadLetteredSQL is true if the active version of a projection has parked a stream. Its placeholders are SQL
// expressions: the projection, the stream's key, and its aggregate type or boundary.
const DeadLetteredSQL = `EXISTS (
	SELECT FROM {meta}.parked k
	JOIN {meta}.projections a ON a.projection = k.projection AND a.active_version = k.version
	WHERE k.projection = %s AND k.stream = %s AND k.aggregate = %s)`

var parkedStreamSQL = "SELECT " + fmt.Sprintf(DeadLetteredSQL, "$1", "$2", "$3")

// IsDeadLettered reports whether a projection has parked the stream because of an event that it could not apply, so
// that its rows are stale.
func (h *History) IsDeadLettered(
	ctx context.Context,
	projection, aggregate string,
	stream event.StreamID,
) (bool, error) {
	_, at, err := h.find(ctx, aggregate, stream)
	if err != nil {
		return false, err
	}

	var parked bool
	err = h.pool.QueryRow(ctx, parkedStreamSQL, projection, string(at.Key()), at.Log()).Scan(&parked)
	return parked, StoreError(ctx, "look for parked events", err)
}
