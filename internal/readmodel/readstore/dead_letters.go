package readstore

import (
	"context"
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
)

// DeadLetteredSQL is the format of an SQL condition that is true if the active version of a projection has
// dead-lettered a stream. Its arguments are SQL expressions for the projection, the stream's key, and the stream's
// aggregate type or boundary.
const DeadLetteredSQL = `EXISTS (
	SELECT FROM {meta}.dead_letters k
	JOIN {meta}.consumers a ON a.consumer = k.consumer AND a.active_version = k.version
	WHERE k.consumer = %s AND k.stream = %s AND k.aggregate = %s)`

var deadLetteredStreamSQL = "SELECT " + fmt.Sprintf(DeadLetteredSQL, "$1", "$2", "$3")

// IsDeadLettered reports whether a projection has dead-lettered the stream because it could not apply an event. The
// stream's rows are then stale.
func (h *History) IsDeadLettered(
	ctx context.Context,
	projection, aggregate string,
	stream event.StreamID,
) (bool, error) {
	_, address, err := h.resolveStream(ctx, aggregate, stream)
	if err != nil {
		return false, err
	}

	var deadLettered bool
	err = h.pool.QueryRow(ctx, deadLetteredStreamSQL, projection, string(address.Key()), address.Log()).
		Scan(&deadLettered)
	return deadLettered, StoreError(ctx, "look for dead letters", err)
}
