package readstore

import (
	"context"
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
)

const outcomeSelect = `
SELECT aggregate, stream, command_id, kind, coalesce(code, ''), coalesce(message, ''), fields, version, events, coalesce(position, ''), replayed,
       coalesce(correlation_id, ''), coalesce(principal, ''), recorded_time, partition, command_offset, coalesce(variant, ''), coalesce(command, ''),
       coalesce(origin, ''), parked, tenant, boundary
FROM {views}.all_history_outcomes `

const outcomesSQL = outcomeSelect + ofStream + `AND ($6::smallint[] IS NULL OR kind = ANY ($6)) AND command_offset < $4
AND ($7 = '' OR principal = $7 OR kind = 1 AND events <> '[]')
ORDER BY command_offset DESC LIMIT $5`

// Outcomes returns the outcomes of the commands to a stream, latest first and without State, Digest and Offset: those
// of these kinds, or all if there are none. A command that was sent several times has as many outcomes. Only outcomes
// with a CommandOffset less than before are returned; more reports whether there are others before them, for the next
// page. It scans all commands of the stream with these outcomes.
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
) (out []event.Outcome, more bool, err error) {
	_, at, err := h.find(ctx, aggregate, stream)
	if err != nil {
		return nil, false, err
	}

	var only []int16
	for _, k := range kinds {
		only = append(only, int16(k))
	}

	rows, _ := h.pool.Query(ctx, outcomesSQL, aggregate, string(stream), at.Tenant, before, limit+1, only, sender)
	out, more, err = collect(rows, limit, scanOutcome, outcomeBytes)
	if err != nil {
		return nil, false, StoreError(ctx, fmt.Sprintf("outcomes of %s/%s", aggregate, stream), err)
	}

	return out, more, nil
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
