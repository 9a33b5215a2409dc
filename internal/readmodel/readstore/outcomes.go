package readstore

import (
	"context"
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/wire"
)

// outcomeSelect selects the columns that scanOutcome reads. The name of a view must follow.
const outcomeSelect = `
SELECT aggregate, stream, command_id, kind, coalesce(code, ''), coalesce(message, ''), fields, version, events,
       coalesce(position, ''), replayed, coalesce(correlation_id, ''), coalesce(principal, ''), recorded_time,
       partition, command_offset, coalesce(variant, ''), coalesce(command, ''), coalesce(origin, ''), dead_lettered, tenant,
       boundary
FROM `

// servedOutcomes is the view of the outcomes that leaves out deleted streams.
const servedOutcomes = `{views}.all_history_outcomes `

// outcomesSQL is the statement of History.Outcomes. Kind 1 is event.Accepted.
const outcomesSQL = outcomeSelect + servedOutcomes + whereStream + `
AND ($6::smallint[] IS NULL OR kind = ANY ($6)) AND command_offset < $4
AND ($7 = '' OR principal = $7 OR kind = 1 AND events <> '[]')
ORDER BY command_offset DESC LIMIT $5`

// Outcomes returns the outcomes of the commands to a stream, latest first and without State, Digest and Offset. If
// kinds is not empty, it returns only outcomes of these kinds. A command that was sent several times has one outcome
// for each attempt. The query scans all of the stream's commands that have such outcomes.
//
// Only outcomes with a CommandOffset less than beforeOffset are returned. The result "more" reports whether there are
// earlier outcomes for a next page.
//
// If sender is not empty, commands that appended no events are returned only if that principal has sent them. An
// example of a sender is "user:u-1".
func (h *History) Outcomes(
	ctx context.Context,
	aggregate string,
	stream event.StreamID,
	kinds []event.Kind,
	beforeOffset int64,
	limit int,
	sender string,
) (outcomes []wire.Outcome, more bool, err error) {
	_, address, err := h.resolveStream(ctx, aggregate, stream)
	if err != nil {
		return nil, false, err
	}

	var kindNumbers []int16
	for _, kind := range kinds {
		kindNumbers = append(kindNumbers, int16(kind))
	}

	rows, _ := h.pool.Query(ctx, outcomesSQL, aggregate, string(stream), address.Tenant, beforeOffset, limit+1,
		kindNumbers,
		sender)
	outcomes, more, err = collect(rows, limit, scanOutcome, outcomeBytes)
	if err != nil {
		return nil, false, StoreError(ctx, fmt.Sprintf("outcomes of %s/%s", aggregate, stream), err)
	}

	return outcomes, more, nil
}

// outcomeBytes estimates the size that an outcome adds to a page (see PageBytes).
func outcomeBytes(outcome *wire.Outcome) int {
	size := len(outcome.Message)
	for _, field := range outcome.Fields {
		size += len(field.Field) + len(field.Message)
	}

	for _, ref := range outcome.Events {
		size += len(ref.Type) + len(ref.Aggregate) + len(ref.Stream)
	}

	return size
}
