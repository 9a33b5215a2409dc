package readstore

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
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

// LateEventSQL is the condition of the history's index by stream and command offset. That index leaves out the first
// events of each stream, which are cheap to read without it, so short streams do not pay for it.
const LateEventSQL = `version > ` + earlyEvents

const earlyEvents = `100`

// outcomesSQL selects the last $5 rows before the command offset $4 that servedOutcomes has for a stream. That view
// would group all events of the stream first. Here, "appended" has only the stream's early events, the late events of
// $5 commands, and the events of $5 transactions that were sent to the stream. Each ORDER BY selects an index. Kind 1
// is event.Accepted.
const outcomesSQL = `WITH appended AS MATERIALIZED (
	(` + selectOwn + `AND version <= ` + earlyEvents + ` ORDER BY version)
	UNION ALL
	(` + selectOwn + `AND ` + LateEventSQL + ` AND command_offset >= coalesce((
		SELECT DISTINCT command_offset FROM {events} ` + whereOwn + `AND ` + LateEventSQL + `
			AND (last_of_command OR transaction IS NOT NULL)
		ORDER BY command_offset DESC OFFSET $5::bigint - 1 LIMIT 1), 0)
	ORDER BY command_offset)
	UNION ALL
	(SELECT true, (aggregate, stream) = ($1, $2), ` + appendedColumns + ` FROM {events} ` + whereTarget + `
		AND command_offset >= coalesce((SELECT command_offset FROM {events} ` + whereTarget + `AND last_of_command
			ORDER BY command_offset DESC OFFSET $5 - 1 LIMIT 1), 0)
	ORDER BY command_offset)
), page AS (
	(SELECT command_id, kind, code, message, fields, version AS own_version, events, position, replayed, correlation_id,
		principal, recorded_time, partition, command_offset, variant, command, origin, dead_lettered, boundary,
		NULL::bigint AS event_offset
	FROM {eventless} ` + whereStream + `AND command_offset < $4 AND ($6::smallint[] IS NULL OR kind = ANY ($6))
		AND ($7 = '' OR principal = $7 OR kind = 1 AND events <> '[]')
	ORDER BY command_offset DESC LIMIT $5)
	UNION ALL
	SELECT causation_id, 1::smallint, NULL, NULL, NULL, max(version) FILTER (WHERE is_own),
		jsonb_agg(jsonb_build_object('type', type, 'sequence', version) ||
			CASE WHEN is_target THEN jsonb_build_object('aggregate', aggregate, 'stream', stream) ELSE '{}' END
			ORDER BY event_offset),
		coalesce(nullif(boundary, ''), $1) || '/' || partition || '@' || command_offset, false, min(correlation_id),
		min(principal), max(recorded_time), partition, command_offset, min(variant) FILTER (WHERE is_own),
		min(transaction), min(origin), false, boundary, min(event_offset)
	FROM appended WHERE $6 IS NULL OR 1 = ANY ($6)
	GROUP BY is_target, boundary, causation_id, partition, command_offset
	HAVING bool_or(last_of_command OR transaction IS NOT NULL)
	ORDER BY command_offset DESC LIMIT $5
)` + outcomeSelect + `(
	SELECT *, $1 AS aggregate, $2 AS stream, $3 AS tenant, coalesce(own_version, ` + previousVersion + `, 0) AS version
	FROM page
) AS outcomes WHERE NOT ` + isDeletedSQL + `ORDER BY command_offset DESC`

// These are parts of outcomesSQL.
const (
	appendedColumns = `aggregate, stream, version, type, event_offset, boundary, partition, command_offset,
		causation_id, correlation_id, principal, recorded_time, variant, transaction, origin, last_of_command`
	selectOwn = `SELECT false AS is_target, true AS is_own, ` + appendedColumns + ` FROM {events} ` + whereOwn
	// whereOwn selects a stream's events before the offset $4, except for those of transactions that were sent to it.
	whereOwn = whereStream + `AND command_offset < $4 AND causation_id IS NOT NULL
		AND (transaction IS NULL OR (subject_aggregate, subject_stream) <> ($1, $2)) `
	// previousVersion is the version of a target to which its transaction has appended nothing. The search goes back
	// from the next event. It compares the offsets of events, because those of commands start again after a loss.
	previousVersion = `(SELECT version FROM {events} ` + whereStream + `AND event_offset < page.event_offset
		AND version < coalesce((SELECT version FROM {events} ` + whereStream + `AND ` + LateEventSQL + `
			AND command_offset > page.command_offset AND event_offset > page.event_offset
			ORDER BY command_offset LIMIT 1), ` + highestVersion + `)
		ORDER BY version DESC LIMIT 1)`
	// whereTarget selects the events of the transactions before the offset $4 that were sent to a stream.
	whereTarget = `WHERE subject_aggregate = $1 AND subject_stream = $2 AND tenant = $3 AND transaction IS NOT NULL
		AND command_offset < $4 `
)

// Outcomes returns the outcomes of the commands to a stream, latest first and without State, Digest and Offset. If
// kinds is not empty, it returns only outcomes of these kinds. A command that was sent several times has one outcome
// for each attempt. The query also reads the outcomes without events that kinds and sender leave out.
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

	outcomes, more, err = h.readOutcomes(ctx, limit, outcomesSQL,
		aggregate, string(stream), address.Tenant, beforeOffset, limit+1, kindNumbers, sender)
	if err != nil {
		return nil, false, StoreError(ctx, fmt.Sprintf("outcomes of %s/%s", aggregate, stream), err)
	}

	return outcomes, more, nil
}

// readOutcomes reads a page with a statement in which {events} and {eventless} stand for the history's tables. The
// views of outcomes cannot be read in the order of an index, because they group events.
func (h *History) readOutcomes(ctx context.Context, limit int, sql string, args ...any) ([]wire.Outcome, bool, error) {
	schema, err := activeSchema(ctx, h.pool.Names, h.pool)
	if err != nil {
		return nil, false, err
	}

	for _, table := range []string{"events", "eventless"} {
		sql = strings.ReplaceAll(sql, "{"+table+"}", pgx.Identifier{schema, table}.Sanitize())
	}

	return readInOrder(ctx, h.pool, limit, scanOutcome, outcomeBytes, sql, args...)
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
