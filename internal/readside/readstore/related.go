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
WHERE (correlation_id = $1 OR causation_id = $1) AND aggregate = ANY ($2) AND tenant IN ($8, '') AND (recorded_time, aggregate, stream, version) > ($3, $4, $5, $6)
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
// recording. It includes the events of the command with that ID. Commands of reactors keep the
// correlation ID of the events that they follow from, so their events are included as well. If no event has the ID, the
// page is empty. A cursor from another query is ErrBadCursor.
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
		b, err := base64.RawURLEncoding.Strict().DecodeString(cursor)
		if err != nil || len(b) > maxCursor || json.Unmarshal(b, &after) != nil || after.String() != cursor ||
			after.Query != query || strings.ContainsRune(after.Aggregate+after.Stream, 0) {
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

// The planner leaves out the outcomes of accepted commands, because their kind is 1.
const refusedCommandsSQL = outcomeSelect +
	`WHERE (command_id = $1 OR correlation_id COLLATE "C" = $1) AND kind > 1 AND aggregate = ANY ($2) AND tenant IN ($4, '') ORDER BY recorded_time LIMIT $3`

// UnsuccessfulCommands returns the outcomes of refused commands with an ID, or with it as their correlation ID, to
// streams of the given aggregate types, in the order of recording and without State. There are 100 at most.
func (h *History) UnsuccessfulCommands(ctx context.Context, id string, aggregates []string) ([]event.Outcome, error) {
	rows, _ := h.pool.Query(ctx, refusedCommandsSQL, id, aggregates, maxFollowed, principal.Tenant(ctx))
	all, _, err := collect(rows, maxFollowed, scanOutcome, outcomeBytes)
	return all, StoreError(ctx, fmt.Sprintf("refused commands with the ID %q", id), err)
}

const followedSQL = eventSelect +
	`WHERE origin = ANY ($1) AND type = ANY ($2) ORDER BY recorded_time, aggregate, stream, version LIMIT $3`

const refusedSQL = outcomeSelect + `WHERE origin = ANY ($1) AND kind > 1 AND NOT parked ORDER BY recorded_time LIMIT $2`

// maxFollowed limits the events, and the refused commands, that Followed returns.
const maxFollowed = 100

// Followed returns what reactors have done because of the events of an accepted command: the outcomes that appended
// events of these types, with no other events, and those of rejected commands, in the order of recording and without
// State.
func (h *History) Followed(ctx context.Context, o event.Outcome, events []string) ([]event.Outcome, error) {
	doing := fmt.Sprintf("what followed from command %q", o.CommandID)
	rows, _ := h.pool.Query(ctx, followedSQL, o.Origins(), events, maxFollowed)
	all, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (event.Outcome, error) {
		var e event.Envelope
		err := scanEnvelope(row, &e)
		return event.Outcome{
			Tenant:        e.Tenant,
			Boundary:      e.Boundary,
			Aggregate:     e.Aggregate,
			Stream:        e.Stream,
			CommandID:     e.CausationID,
			Kind:          event.Accepted,
			Version:       e.Version,
			Events:        []event.Ref{{Type: e.Type, Version: e.Version}},
			Bodies:        []event.Body{{ContentType: e.ContentType, Data: e.Data}},
			Origin:        e.Origin,
			Position:      e.Position(),
			CorrelationID: e.CorrelationID,
			Principal:     e.Principal,
			RecordedTime:  e.RecordedTime,
			Partition:     e.Partition,
			CommandOffset: e.CommandOffset,
		}, err
	})
	if err != nil {
		return nil, StoreError(ctx, doing, err)
	}

	rows, _ = h.pool.Query(ctx, refusedSQL, o.Origins(), maxFollowed)
	refused, err := pgx.CollectRows(rows, scanOutcome)
	if err != nil {
		return nil, StoreError(ctx, doing, err)
	}

	all = append(all, refused...)
	slices.SortStableFunc(all, func(a, b event.Outcome) int { return a.RecordedTime.Compare(b.RecordedTime) })
	return all, nil
}
