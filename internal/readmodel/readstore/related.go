package readstore

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// relatedSQL and newestRelatedSQL select the events with the correlation ID or command ID $1 that follow the cursor
// ($3 to $6).
var (
	relatedSQL       = selectRelated(">", "recorded_time, aggregate, stream, version")
	newestRelatedSQL = selectRelated("<", "recorded_time DESC, aggregate DESC, stream DESC, version DESC")
)

// selectRelated reads each of the two indexes separately, because that of the correlation ID has the order of the page.
func selectRelated(follows, order string) string {
	page := ` ORDER BY ` + order + ` LIMIT $7`
	matching := func(condition string) string {
		return `(SELECT * FROM ` + servedEvents + `WHERE ` + condition + ` AND aggregate = ANY ($2) AND tenant IN ($8, '')
			AND (recorded_time, aggregate, stream, version) ` + follows + ` ($3, $4, $5, $6)` + page + `)`
	}

	return eventSelect + `(` + matching(`correlation_id = $1`) + ` UNION ALL ` +
		matching(`causation_id = $1 AND correlation_id IS DISTINCT FROM $1`) + `) AS related` + page
}

// endOfTime is later than all events.
var endOfTime = time.Date(10000, 1, 1, 0, 0, 0, 0, time.UTC)

// relatedCursor is the last event of a page.
type relatedCursor struct {
	// Query is the fingerprint of the requested ID, the tenant and the order. The other fields are the sort key.
	Query     uint32        `json:"q"`
	Time      time.Time     `json:"t"`
	Aggregate string        `json:"a"`
	Stream    string        `json:"s"`
	Version   event.Version `json:"v"`
}

func (c relatedCursor) String() string {
	b, _ := json.Marshal(c) // cannot fail: JSON can represent the years of times in the database
	return base64.RawURLEncoding.EncodeToString(b)
}

// Related returns the events with a correlation ID, from all streams of the given aggregate types, in the order of
// recording. It includes the events of the command with that ID. A command from a reactor keeps the correlation ID of
// the event that caused it, so its events are included as well. If no event has the ID, the page is empty. Related
// returns ErrBadCursor for a cursor from another query.
func (h *History) Related(
	ctx context.Context,
	correlation string,
	aggregates []string,
	cursor string,
	limit int,
) (Page[Event], error) {
	return h.related(ctx, relatedSQL, correlation, aggregates, cursor, limit)
}

// NewestRelated is Related with the newest event first.
func (h *History) NewestRelated(
	ctx context.Context, correlation string, aggregates []string, cursor string, limit int,
) (Page[Event], error) {
	return h.related(ctx, newestRelatedSQL, correlation, aggregates, cursor, limit)
}

// related implements Related and NewestRelated. sql is relatedSQL or newestRelatedSQL.
func (h *History) related(
	ctx context.Context, sql, correlation string, aggregates []string, cursor string, limit int,
) (Page[Event], error) {
	tenant := principal.Tenant(ctx)
	isReversed := sql == newestRelatedSQL
	queryHash := fingerprint("related", correlation, tenant, isReversed)
	after := relatedCursor{}
	if isReversed {
		after.Time = endOfTime
	}

	if cursor != "" {
		data, err := base64.RawURLEncoding.Strict().DecodeString(cursor)
		if err != nil || len(data) > maxCursor || json.Unmarshal(data, &after) != nil {
			return Page[Event]{}, ErrBadCursor
		}

		containsNUL := strings.ContainsRune(after.Aggregate+after.Stream, 0)
		if after.String() != cursor || after.Query != queryHash || containsNUL {
			return Page[Event]{}, ErrBadCursor
		}
	}

	events, more, err := readInOrder(ctx, h.pool, limit, scanEvent, eventBytes, sql,
		correlation, aggregates, after.Time, after.Aggregate, after.Stream, int64(after.Version), limit+1, tenant)
	if err != nil {
		return Page[Event]{}, StoreError(ctx, fmt.Sprintf("events related by %q", correlation), err)
	}
	if err := h.decode(ctx, events); err != nil {
		return Page[Event]{}, err
	}
	if !more {
		return Page[Event]{Items: events}, nil
	}

	last := &events[len(events)-1]
	next := relatedCursor{
		Query:     queryHash,
		Time:      last.RecordedTime,
		Aggregate: last.Aggregate,
		Stream:    string(last.Stream),
		Version:   last.Version,
	}
	return Page[Event]{Items: events, Cursor: next.String()}, nil
}

// firstRefusals ends a statement on the table "eventless". Kind 1 is event.Accepted, and is a literal, so that
// PostgreSQL can use the partial indexes.
const firstRefusals = ` AND kind > 1 AND aggregate = ANY ($2) AND tenant IN ($4, '')
	AND NOT EXISTS (SELECT FROM {events} d WHERE d.type = '` + aggregates.DeletedType + `'
		AND (d.aggregate, d.stream, d.tenant) = (o.aggregate, o.stream, o.tenant))
	ORDER BY recorded_time LIMIT $3`

// refusedCommandsSQL reads each of the two indexes separately, because they have the order of the result.
const refusedCommandsSQL = outcomeSelect + `(
	(SELECT * FROM {eventless} o WHERE command_id = $1` + firstRefusals + `)
	UNION ALL
	(SELECT * FROM {eventless} o WHERE correlation_id COLLATE "C" = $1 AND command_id <> $1` + firstRefusals + `)
) AS refused ORDER BY recorded_time LIMIT $3`

// RefusedCommands returns the outcomes of commands that were refused and that have id as their command ID or
// correlation ID. It covers the streams of the given aggregate types, and returns at most 100 outcomes, in the order of
// recording and without State.
func (h *History) RefusedCommands(ctx context.Context, id string, aggregates []string) ([]wire.Outcome, error) {
	all, _, err := h.readOutcomes(ctx, maxFollowed, refusedCommandsSQL,
		id, aggregates, maxFollowed, principal.Tenant(ctx))
	return all, StoreError(ctx, fmt.Sprintf("refused commands with the ID %q", id), err)
}

// followedSQL selects the events of the types $2 that reactors have caused in response to the events $1, which are
// named as in wire.Outcome.Origins.
const followedSQL = eventSelect + servedEvents +
	`WHERE origin = ANY ($1) AND type = ANY ($2) ORDER BY recorded_time, aggregate, stream, version LIMIT $3`

// refusedFollowUpsSQL selects the commands that reactors have sent in response to the events $1. It leaves out
// accepted commands (kind 1) and those that can be sent again: dead-lettered commands, and those of subscribers.
const refusedFollowUpsSQL = outcomeSelect + servedOutcomes + `o
WHERE origin = ANY ($1) AND kind > 1 AND NOT dead_lettered AND EXISTS (SELECT FROM {views}.all_history_refusals r
	WHERE (r.aggregate, r.stream, r.tenant, r.command_id) = (o.aggregate, o.stream, o.tenant, o.command_id)
		AND r.reactor IS NOT NULL)
ORDER BY recorded_time LIMIT $2`

// maxFollowed limits the events, and the refusals, that Followed returns.
const maxFollowed = 100

// Followed returns the outcomes of the commands that reactors have sent in response to the events of an accepted
// command. For each resulting event of the given types, the result contains an accepted outcome with only that event.
// It also contains the outcomes of rejected commands. The outcomes are in the order of recording and have no State.
func (h *History) Followed(ctx context.Context, cause wire.Outcome, eventTypes []string) ([]wire.Outcome, error) {
	action := fmt.Sprintf("what followed from command %q", cause.CommandID)
	events, err := h.followedEvents(ctx, &cause, eventTypes)
	if err != nil {
		return nil, StoreError(ctx, action, err)
	}

	if err := personal.Decrypt(ctx, h.cipher, events...); err != nil {
		return nil, err
	}

	var outcomes []wire.Outcome
	for _, envelope := range events {
		outcomes = append(outcomes, outcomeOfEvent(envelope))
	}

	rows, _ := h.pool.Query(ctx, refusedFollowUpsSQL, cause.Origins(), maxFollowed)
	refused, err := pgx.CollectRows(rows, scanOutcome)
	if err != nil {
		return nil, StoreError(ctx, action, err)
	}

	outcomes = append(outcomes, refused...)
	slices.SortStableFunc(outcomes, func(a, b wire.Outcome) int { return a.RecordedTime.Compare(b.RecordedTime) })
	return outcomes, nil
}

// laterEventsSQL selects the events of the types $5 in a stream after the version $4.
const laterEventsSQL = eventSelect + servedStream + `AND version > $4 AND type = ANY ($5) ORDER BY version LIMIT $6`

// followedEvents returns the events of the given types that result from a command, also by decider.AwaitAnyCause.
func (h *History) followedEvents(ctx context.Context, cause *wire.Outcome, types []string) ([]*event.Envelope, error) {
	scan := func(row pgx.CollectableRow) (*event.Envelope, error) {
		var envelope event.Envelope
		err := scanEnvelope(row, &envelope)
		return &envelope, err
	}
	rows, _ := h.pool.Query(ctx, followedSQL, cause.Origins(), types, maxFollowed)
	events, err := pgx.CollectRows(rows, scan)
	if err != nil {
		return nil, err
	}

	for stream, version := range aggregates.AwaitedStreams(slices.Collect(maps.Values(h.types)), cause) {
		rows, _ := h.pool.Query(ctx, laterEventsSQL,
			stream.Aggregate, string(stream.Stream), stream.Tenant, version, types, maxFollowed)
		events, err = pgx.AppendRows(events, rows, scan)
		if err != nil {
			return nil, err
		}
	}

	return events, nil
}

// outcomeOfEvent returns an accepted outcome that contains only one event.
func outcomeOfEvent(envelope *event.Envelope) wire.Outcome {
	return wire.Outcome{
		Tenant:        envelope.Tenant,
		Boundary:      envelope.Boundary,
		Aggregate:     envelope.Aggregate,
		Stream:        envelope.Stream,
		CommandID:     envelope.CausationID,
		Kind:          event.Accepted,
		Version:       envelope.Version,
		Events:        []event.Ref{{Type: envelope.Type, Version: envelope.Version}},
		Bodies:        []wire.Body{{ContentType: envelope.ContentType, Data: envelope.Data}},
		Origin:        envelope.Origin,
		Position:      envelope.Position(),
		CorrelationID: envelope.CorrelationID,
		Principal:     envelope.Principal,
		RecordedTime:  envelope.RecordedTime,
		Partition:     envelope.Partition,
		CommandOffset: envelope.CommandOffset,
	}
}

// EventsOfTypes returns the positions of the events of some types in some streams, also in deleted streams.
func EventsOfTypes(
	ctx context.Context, db pg.DB, streams []event.Address, types ...string,
) ([]event.Position, error) {
	var names, ids, tenants []string
	for _, stream := range streams {
		names = append(names, stream.Aggregate)
		ids = append(ids, string(stream.Stream))
		tenants = append(tenants, stream.Tenant)
	}

	rows, _ := db.Query(ctx, `SELECT coalesce(nullif(boundary, ''), aggregate), partition, event_offset
		FROM unnest($1::text[], $2::text[], $3::text[]) AS s (aggregate, stream, tenant)
			JOIN {views}.all_history_events_with_deleted USING (aggregate, stream, tenant)
		WHERE type = ANY ($4)`, names, ids, tenants, types)
	positions, err := pgx.CollectRows(rows, pgx.RowToStructByPos[event.Position])
	return positions, StoreError(ctx, "find the events of streams", err)
}
