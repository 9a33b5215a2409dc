package readstore

import (
	"context"
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
)

const outcomeSelect = `
SELECT aggregate, stream, command_id, kind, coalesce(code, ''), coalesce(message, ''), fields, version, events,
       coalesce(position, ''), replayed, coalesce(correlation_id, ''), coalesce(principal, ''), recorded_time,
       partition, command_offset, coalesce(variant, ''), coalesce(command, ''), coalesce(origin, ''), parked, tenant,
       boundary
FROM {views}.all_history_outcomes `

const outcomesSQL = outcomeSelect + whereStream + `
AND ($6::smallint[] IS NULL OR kind = ANY ($6)) AND command_offset < $4
AND ($7 = '' OR principal = $7 OR kind = 1 AND events <> '[]')
ORDER BY command_offset DESC LIMIT $5`

// Outcomes returns the outcomes of the commands to a stream, latest first and without State, Digest and Offset. If
// kinds is not empty, it returns only outcomes of these kinds. A command that was sent several times has one outcome
// for each attempt. The query scans all of the stream's commands that have such outcomes.
//
// Only outcomes with a CommandOffset less than before are returned. more reports whether there are earlier outcomes for
// a next page.
//
// If sender is not empty, commands that appended no events are returned only if they have that principal, such as
// "user:u-1".
func (h *History) Outcomes(
	ctx context.Context,
	aggregate string,
	stream event.StreamID,
	kinds []event.Kind,
	before int64,
	limit int,
	sender string,
) (outcomes []event.Outcome, more bool, err error) {
	_, address, err := h.resolveStream(ctx, aggregate, stream)
	if err != nil {
		return nil, false, err
	}

	var kindNumbers []int16
	for _, kind := range kinds {
		kindNumbers = append(kindNumbers, int16(kind))
	}

	rows, _ := h.pool.Query(ctx, outcomesSQL, aggregate, string(stream), address.Tenant, before, limit+1, kindNumbers,
		sender)
	outcomes, more, err = collect(rows, limit, scanOutcome, outcomeBytes)
	if err != nil {
		return nil, false, StoreError(ctx, fmt.Sprintf("outcomes of %s/%s", aggregate, stream), err)
	}

	return outcomes, more, nil
}

func outcomeBytes(o *event.Outcome) int {
	n := len(o.Message)
	for _, f := range o.Fields {
		n += len(f.Field) + len(f.Message)
	}

	for _, e := range o.Events {
		n += len(e.Type) + len(e.Aggregate) + len(e.Stream)
	}

	return n
}
