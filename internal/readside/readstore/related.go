package readstore

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
)

const relatedSQL = eventSelect + `
WHERE (correlation_id = $1 OR causation_id = $1) AND aggregate = ANY ($2) AND tenant IN ($8, '')
	AND (recorded_time, aggregate, stream, version) > ($3, $4, $5, $6)
ORDER BY recorded_time, aggregate, stream, version LIMIT $7`

// newestRelatedSQL is relatedSQL in reverse. The first page has the version 0, which no event has.
const newestRelatedSQL = eventSelect + `
WHERE (correlation_id = $1 OR causation_id = $1) AND aggregate = ANY ($2) AND tenant IN ($8, '')
	AND ($6::bigint = 0 OR (recorded_time, aggregate, stream, version) < ($3, $4, $5, $6))
ORDER BY recorded_time DESC, aggregate DESC, stream DESC, version DESC LIMIT $7`

// relatedCursor is the last event of a page.
type relatedCursor struct {
	// Query ties the cursor to the requested ID.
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

func (h *History) related(
	ctx context.Context, sql, correlation string, aggregates []string, cursor string, limit int,
) (Page[Event], error) {
	tenant := principal.Tenant(ctx)
	query := fingerprint("related", correlation, tenant, sql == newestRelatedSQL)
	after := relatedCursor{}
	if cursor != "" {
		data, err := base64.RawURLEncoding.Strict().DecodeString(cursor)
		if err != nil || len(data) > maxCursor || json.Unmarshal(data, &after) != nil {
			return Page[Event]{}, ErrBadCursor
		}

		containsNUL := strings.ContainsRune(after.Aggregate+after.Stream, 0)
		if after.String() != cursor || after.Query != query || containsNUL {
			return Page[Event]{}, ErrBadCursor
		}
	}

	rows, _ := h.pool.Query(ctx, sql, correlation, aggregates, after.Time, after.Aggregate, after.Stream,
		int64(after.Version), limit+1, tenant)
	events, more, err := collect(rows, limit, h.scanEvent, eventBytes)
	if err != nil {
		return Page[Event]{}, StoreError(ctx, fmt.Sprintf("events related by %q", correlation), err)
	}
	if !more {
		return Page[Event]{Items: events}, nil
	}

	last := &events[len(events)-1]
	next := relatedCursor{
		Query:     query,
		Time:      last.RecordedTime,
		Aggregate: last.Aggregate,
		Stream:    string(last.Stream),
		Version:   last.Version,
	}
	return Page[Event]{Items: events, Cursor: next.String()}, nil
}

// unsuccessfulCommandsSQL excludes the outcomes of accepted commands, whose kind is 1, so the planner can skip them.
const unsuccessfulCommandsSQL = outcomeSelect + `
WHERE (command_id = $1 OR correlation_id COLLATE "C" = $1) AND kind > 1
	AND aggregate = ANY ($2) AND tenant IN ($4, '')
ORDER BY recorded_time LIMIT $3`

// UnsuccessfulCommands returns the outcomes of commands that were not accepted and that have id as their command ID or
// correlation ID. It covers the streams of the given aggregate types, and returns at most 100 outcomes, in the order of
// recording and without State.
func (h *History) UnsuccessfulCommands(ctx context.Context, id string, aggregates []string) ([]event.Outcome, error) {
	rows, _ := h.pool.Query(ctx, unsuccessfulCommandsSQL, id, aggregates, maxFollowed, principal.Tenant(ctx))
	all, _, err := collect(rows, maxFollowed, scanOutcome, outcomeBytes)
	return all, StoreError(ctx, fmt.Sprintf("unsuccessful commands with the ID %q", id), err)
}

const followedSQL = eventSelect +
	`WHERE origin = ANY ($1) AND type = ANY ($2) ORDER BY recorded_time, aggregate, stream, version LIMIT $3`

const unsuccessfulFollowUpsSQL = outcomeSelect + `
WHERE origin = ANY ($1) AND kind > 1 AND NOT parked ORDER BY recorded_time LIMIT $2`

// maxFollowed limits the events, and the unsuccessful outcomes, that Followed returns.
const maxFollowed = 100

// Followed returns the outcomes of the commands that reactors have sent in response to the events of an accepted
// command. The result contains an accepted outcome for each resulting event of the given types, with only that event,
// and the outcomes of rejected commands. The outcomes are in the order of recording and have no State.
func (h *History) Followed(ctx context.Context, cause event.Outcome, eventTypes []string) ([]event.Outcome, error) {
	action := fmt.Sprintf("what followed from command %q", cause.CommandID)
	rows, _ := h.pool.Query(ctx, followedSQL, cause.Origins(), eventTypes, maxFollowed)
	outcomes, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (event.Outcome, error) {
		var envelope event.Envelope
		err := scanEnvelope(row, &envelope)
		return event.Outcome{
			Tenant:        envelope.Tenant,
			Boundary:      envelope.Boundary,
			Aggregate:     envelope.Aggregate,
			Stream:        envelope.Stream,
			CommandID:     envelope.CausationID,
			Kind:          event.Accepted,
			Version:       envelope.Version,
			Events:        []event.Ref{{Type: envelope.Type, Version: envelope.Version}},
			Bodies:        []event.Body{{ContentType: envelope.ContentType, Data: envelope.Data}},
			Origin:        envelope.Origin,
			Position:      envelope.Position(),
			CorrelationID: envelope.CorrelationID,
			Principal:     envelope.Principal,
			RecordedTime:  envelope.RecordedTime,
			Partition:     envelope.Partition,
			CommandOffset: envelope.CommandOffset,
		}, err
	})
	if err != nil {
		return nil, StoreError(ctx, action, err)
	}

	rows, _ = h.pool.Query(ctx, unsuccessfulFollowUpsSQL, cause.Origins(), maxFollowed)
	unsuccessful, err := pgx.CollectRows(rows, scanOutcome)
	if err != nil {
		return nil, StoreError(ctx, action, err)
	}

	outcomes = append(outcomes, unsuccessful...)
	slices.SortStableFunc(outcomes, func(a, b event.Outcome) int { return a.RecordedTime.Compare(b.RecordedTime) })
	return outcomes, nil
}
