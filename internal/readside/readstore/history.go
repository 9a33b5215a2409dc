package readstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgschema"
)

// HistoryModel is the read model of History; it reads every aggregate type.
var HistoryModel = Model{Name: "history"}

// History reads events and outcomes of streams from the projection history. It reads those of the tenant in the
// context, and fails with event.ErrNoTenant if one is needed and missing.
type History struct {
	pool  pgschema.DB
	types map[string]*aggregates.Type
	folds folds
}

// NewHistory returns a History that reads the streams of these aggregate types through the pool.
func NewHistory(pool pgschema.DB, types ...*aggregates.Type) *History {
	h := &History{pool: pool, types: make(map[string]*aggregates.Type, len(types))}
	for _, t := range types {
		h.types[t.Name] = t
	}

	return h
}

// Event is an event of a stream. Neither Body nor Err is set if its type is retired. If this version of the program
// cannot read the event, Err wraps event.ErrUndecodable or event.ErrUnknownType.
type Event struct {
	event.Recorded
	Err error
}

const eventSelect = `
SELECT aggregate, stream, version, type, time, recorded_time, content_type, data, coalesce(causation_id, ''), coalesce(correlation_id, ''),
       coalesce(traceparent, ''), coalesce(principal, ''), command_offset, last_of_command, partition, event_offset, coalesce(variant, ''), coalesce(origin, ''),
       tenant, boundary, coalesce(transaction, ''), coalesce(subject_aggregate, ''), coalesce(subject_stream, '')
FROM {views}.all_history_events `

// Events returns at most limit events of a stream after a version, oldest first and within PageBytes, and whether there
// are more. For a stream without events, the error is event.ErrNotFound.
func (h *History) Events(
	ctx context.Context,
	aggregate string,
	stream event.StreamID,
	after event.Version,
	limit int,
) (events []Event, more bool, err error) {
	_, at, err := h.find(ctx, aggregate, stream)
	if err != nil {
		return nil, false, err
	}

	rows, _ := h.pool.Query(ctx, eventSelect+ofStream+`AND version > $4 ORDER BY version LIMIT $5`, aggregate,
		string(stream), at.Tenant, int64(after), limit+1)
	events, more, err = collect(rows, limit, h.scanEvent, eventBytes)
	if err != nil {
		return nil, false, StoreError(ctx, fmt.Sprintf("events of %s/%s", aggregate, stream), err)
	}

	if len(events) == 0 && after > 0 {
		_, err = h.began(ctx, at)
	} else if len(events) == 0 {
		err = notFound(aggregate, stream)
	}

	return events, more, err
}

// LastPage returns the version after which Events, with the same limit, returns the stream's latest events
// before a version. If before is 0, they are the latest of all.
func (h *History) LastPage(
	ctx context.Context,
	aggregate string,
	stream event.StreamID,
	before event.Version,
	limit int,
) (event.Version, error) {
	_, at, err := h.find(ctx, aggregate, stream)
	if err != nil {
		return 0, err
	}

	rows, _ := h.pool.Query(ctx,
		eventSelect+ofStream+`AND ($5::bigint = 0 OR version < $5) ORDER BY version DESC LIMIT $4`,
		aggregate, string(stream), at.Tenant, limit, int64(before))
	events, _, err := collect(rows, limit, h.scanEvent, eventBytes)
	if err != nil || len(events) == 0 {
		return 0, StoreError(ctx, fmt.Sprintf("latest events of %s/%s", aggregate, stream), err)
	}

	return events[len(events)-1].Version - 1, nil
}

func eventBytes(e *Event) int { return len(e.Data) }

func (h *History) scanEvent(row pgx.CollectableRow) (e Event, err error) {
	if err := scanEnvelope(row, &e.Envelope); err != nil {
		return e, err
	}

	typ, err := h.typ(e.Aggregate)
	if err != nil {
		return e, err
	}

	e.Body, e.Err = typ.Codec.DecodeEvent(&e.Envelope)
	return e, nil
}

func scanEnvelope(row pgx.CollectableRow, e *event.Envelope) error {
	err := row.Scan(&e.Aggregate, &e.Stream, &e.Version, &e.Type, &e.Time, &e.RecordedTime, &e.ContentType, &e.Data,
		&e.CausationID, &e.CorrelationID,
		&e.TraceParent, &e.Principal, &e.CommandOffset, &e.LastOfCommand, &e.Partition, &e.Offset, &e.Variant,
		&e.Origin,
		&e.Tenant, &e.Boundary, &e.Transaction.Type, &e.Transaction.Aggregate, &e.Transaction.Stream)
	e.Time, e.RecordedTime = e.Time.UTC(), e.RecordedTime.UTC()
	return err
}

func (h *History) typ(aggregate string) (*aggregates.Type, error) {
	if t, ok := h.types[aggregate]; ok {
		return t, nil
	}

	return nil, fmt.Errorf("%w: aggregate type %q", event.ErrUnknownType, aggregate)
}

// find returns the type and the address of the stream that the caller in ctx means.
func (h *History) find(
	ctx context.Context,
	aggregate string,
	stream event.StreamID,
) (*aggregates.Type, event.Address, error) {
	t, err := h.typ(aggregate)
	if err != nil {
		return nil, event.Address{}, err
	}

	tenant, err := t.Tenant(ctx)
	return t, t.At(tenant, stream), err
}

// ofStream selects the events or outcomes of a stream.
const ofStream = `WHERE aggregate = $1 AND stream = $2 AND tenant = $3 `

// began returns the recorded time of a stream's first event, or event.ErrNotFound.
func (h *History) began(ctx context.Context, a event.Address) (at time.Time, err error) {
	aggregate, stream := a.Aggregate, a.Stream
	err = h.pool.QueryRow(ctx,
		`SELECT recorded_time FROM {views}.all_history_events `+ofStream+`ORDER BY version LIMIT 1`, aggregate,
		string(stream), a.Tenant).Scan(&at)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return at, notFound(aggregate, stream)
	case err != nil:
		return at, StoreError(ctx, fmt.Sprintf("look for stream %s/%s", aggregate, stream), err)
	}

	return at, nil
}

func notFound(aggregate string, stream event.StreamID) error {
	return fmt.Errorf("stream %s/%s: %w", aggregate, stream, event.ErrNotFound)
}

// A command ID can have several outcomes, even of different principals. The asker's own come first. Then an accepted
// one comes first, and of several accepted ones the first, which is not a replay and has the events. Otherwise, the
// last attempt counts.
const outcomeSQL = outcomeSelect + ofStream + `AND command_id = $6
ORDER BY coalesce(principal, '') = $5 DESC, kind = $4 DESC, replayed, CASE WHEN kind = $4 THEN command_offset ELSE -command_offset END
LIMIT 1`

// Outcome returns the outcome of a command, without State, Digest and Offset, or event.ErrNotFound. If there were
// several attempts with the same ID, it is that of the accepted one, or else of the last. Attempts of asker, such as
// "user:u-1", come before those of other principals.
func (h *History) Outcome(
	ctx context.Context,
	aggregate string,
	stream event.StreamID,
	commandID, asker string,
) (event.Outcome, error) {
	doing := fmt.Sprintf("outcome of command %q of %s/%s", commandID, aggregate, stream)
	_, at, err := h.find(ctx, aggregate, stream)
	if err != nil {
		return event.Outcome{}, err
	}

	rows, _ := h.pool.Query(ctx, outcomeSQL, aggregate, string(stream), at.Tenant, int16(event.Accepted), asker,
		commandID)
	outcomes, err := pgx.CollectRows(rows, scanOutcome)
	switch {
	case err != nil:
		return event.Outcome{}, StoreError(ctx, doing, err)
	case len(outcomes) == 0:
		return event.Outcome{}, fmt.Errorf("%s: %w", doing, event.ErrNotFound)
	}

	return outcomes[0], nil
}

func scanOutcome(row pgx.CollectableRow) (o event.Outcome, err error) {
	var kind int16
	var position string
	var fields, events []byte
	err = row.Scan(&o.Aggregate, &o.Stream, &o.CommandID, &kind, &o.Code, &o.Message, &fields, &o.Version, &events,
		&position, &o.Replayed,
		&o.CorrelationID, &o.Principal, &o.RecordedTime, &o.Partition, &o.CommandOffset, &o.Variant, &o.Command,
		&o.Origin, &o.DeadLettered, &o.Tenant, &o.Boundary)
	if err != nil {
		return o, err
	}

	o.Kind = event.Kind(kind)
	o.RecordedTime = o.RecordedTime.UTC()
	if len(fields) > 0 {
		if err := json.Unmarshal(fields, &o.Fields); err != nil {
			return o, fmt.Errorf("field errors: %w", err)
		}
	}

	if len(events) > 0 {
		var refs []struct {
			Type      string         `json:"type"`
			Sequence  event.Version  `json:"sequence"`
			Aggregate string         `json:"aggregate"`
			Stream    event.StreamID `json:"stream"`
		}
		if err := json.Unmarshal(events, &refs); err != nil {
			return o, fmt.Errorf("events: %w", err)
		}

		for _, r := range refs {
			o.Events = append(o.Events, event.Ref{
				Type:      r.Type,
				Version:   r.Sequence,
				Aggregate: r.Aggregate,
				Stream:    r.Stream,
			})
		}
	}

	if position != "" {
		o.Position, err = event.ParsePosition(position)
	}

	return o, err
}
