package readstore

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"math"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// HistoryModel is the read model of History. It reads every aggregate type.
var HistoryModel = Model{Name: "history"}

// History reads the events and outcomes of streams from the projection "history". Its methods read the streams of the
// tenant in the context, and fail with event.ErrNoTenant if a tenant is required and missing.
type History struct {
	pool   pg.DB
	cipher personal.Cipher
	types  map[string]*aggregates.Type
	cache  stateCache
}

// NewHistory returns a History that reads the streams of these aggregate types through the pool. cipher decrypts
// the personal fields of events. It may be nil if no method is called that decodes encrypted events.
func NewHistory(pool pg.DB, cipher personal.Cipher, types ...*aggregates.Type) *History {
	h := &History{pool: pool, cipher: cipher, types: make(map[string]*aggregates.Type, len(types))}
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

// eventSelect selects the columns that scanEnvelope reads. The name of a view must follow.
const eventSelect = `
SELECT aggregate, stream, version, type, time, recorded_time, content_type, data, coalesce(causation_id, ''),
       coalesce(correlation_id, ''), coalesce(traceparent, ''), coalesce(principal, ''), command_offset,
       last_of_command, partition, event_offset, coalesce(variant, ''), coalesce(origin, ''), tenant, boundary,
       coalesce(transaction, ''), coalesce(subject_aggregate, ''), coalesce(subject_stream, ''), metadata, reactions
FROM `

// Events returns at most limit events of a stream after a version, oldest first, and whether more events follow. The
// page is also limited to PageBytes. For a deleted stream, or one without events, the error is event.ErrNotFound.
func (h *History) Events(
	ctx context.Context,
	aggregate string,
	stream event.StreamID,
	after event.Version,
	limit int,
) (events []Event, more bool, err error) {
	events, more, err = h.storedEvents(ctx, visibleStream(ctx), aggregate, stream, after, limit)
	if err != nil {
		return nil, false, err
	}

	if err := h.decode(ctx, events); err != nil {
		return nil, false, err
	}

	return events, more, nil
}

// StoredEvents is like Events, but neither decrypts nor decodes the events, and also reads deleted streams.
func (h *History) StoredEvents(
	ctx context.Context,
	aggregate string,
	stream event.StreamID,
	after event.Version,
	limit int,
) (events []Event, more bool, err error) {
	return h.storedEvents(ctx, recordedStream, aggregate, stream, after, limit)
}

// EventsOfLog iterates over the events of all tenants in an aggregate type or a boundary, as they are stored, in the
// order of their partitions and offsets. schema is that of a version of the history. An error ends the iteration.
func EventsOfLog(ctx context.Context, tx pgx.Tx, schema, log string) iter.Seq2[*event.Envelope, error] {
	return func(yield func(*event.Envelope, error) bool) {
		rows, _ := tx.Query(ctx, eventSelect+pgx.Identifier{schema, "complete_events"}.Sanitize()+`
			WHERE boundary = $1 OR (boundary = '' AND aggregate = $1) ORDER BY partition, event_offset`, log)
		defer rows.Close()
		for rows.Next() {
			stored := &event.Envelope{}
			if scanEnvelope(rows, stored) == nil && !yield(stored, nil) { // rows.Err returns the error of a scan
				return
			}
		}

		if err := rows.Err(); err != nil {
			yield(nil, StoreError(ctx, "read the history of "+log, err))
		}
	}
}

// storedEvents reads a page of a stream's events. from is recordedStream or servedStream.
func (h *History) storedEvents(
	ctx context.Context,
	from, aggregate string,
	stream event.StreamID,
	after event.Version,
	limit int,
) (events []Event, more bool, err error) {
	_, address, err := h.resolveStream(ctx, aggregate, stream)
	if err != nil {
		return nil, false, err
	}

	events, more, err = readInOrder(ctx, h.pool, limit, scanEvent, eventBytes,
		eventSelect+from+`AND version > $4 ORDER BY version LIMIT $5`,
		aggregate, string(stream), address.Tenant, int64(after), limit+1)
	if err != nil {
		return nil, false, StoreError(ctx, fmt.Sprintf("events of %s/%s", aggregate, stream), err)
	}

	if len(events) > 0 {
		return events, more, nil
	}

	if after > 0 { // the page is empty, but the stream may have earlier events
		_, err = h.createdAt(ctx, from, address)
		return nil, false, err
	}

	return nil, false, notFound(aggregate, stream)
}

// LastPage returns the version after which the last page of a stream's events begins. Pass it to Events, with the same
// limit. The page contains only events with a version below beforeVersion. If beforeVersion is 0, the page ends with
// the stream's latest event.
func (h *History) LastPage(
	ctx context.Context,
	aggregate string,
	stream event.StreamID,
	beforeVersion event.Version,
	limit int,
) (event.Version, error) {
	_, address, err := h.resolveStream(ctx, aggregate, stream)
	if err != nil {
		return 0, err
	}

	events, _, err := readInOrder(ctx, h.pool, limit, scanEvent, eventBytes,
		eventSelect+visibleStream(ctx)+`AND version < $4 ORDER BY version DESC LIMIT $5`,
		aggregate, string(stream), address.Tenant, cmp.Or(int64(beforeVersion), math.MaxInt64), limit)
	if err != nil || len(events) == 0 {
		return 0, StoreError(ctx, fmt.Sprintf("latest events of %s/%s", aggregate, stream), err)
	}

	return events[len(events)-1].Version - 1, nil
}

// eventBytes returns the size that an event adds to a page (see PageBytes).
func eventBytes(e *Event) int { return len(e.Data) }

// scanEvent reads a row of eventSelect. It does not decode the event.
func scanEvent(row pgx.CollectableRow) (scanned Event, err error) {
	err = scanEnvelope(row, &scanned.Envelope)
	return scanned, err
}

// decode decrypts and decodes events. A decoding error is stored in Event.Err.
func (h *History) decode(ctx context.Context, events []Event) error {
	envelopes := make([]*event.Envelope, len(events))
	for i := range events {
		envelopes[i] = &events[i].Envelope
	}

	erased, err := personal.DecryptFor(ctx, h.cipher, personal.PurposeOf(ctx), envelopes...)
	if err != nil {
		return err
	}

	for i := range events {
		typ, err := h.typeByName(events[i].Aggregate)
		if err != nil {
			return err
		}

		events[i].Erased = erased[&events[i].Envelope]
		events[i].Body, events[i].Err = typ.Codec.DecodeEvent(&events[i].Envelope)
	}

	return nil
}

// scanEnvelope reads a row of eventSelect.
func scanEnvelope(row pgx.CollectableRow, e *event.Envelope) error {
	err := row.Scan(&e.Aggregate, &e.Stream, &e.Version, &e.Type, &e.Time, &e.RecordedTime, &e.ContentType, &e.Data,
		&e.CausationID, &e.CorrelationID, &e.TraceParent, &e.Principal, &e.CommandOffset, &e.LastOfCommand,
		&e.Partition, &e.Offset, &e.Variant, &e.Origin, &e.Tenant, &e.Boundary,
		&e.Transaction.Type, &e.Transaction.Aggregate, &e.Transaction.Stream, &e.Metadata, &e.Reactions)
	e.Time, e.RecordedTime = e.Time.UTC(), e.RecordedTime.UTC()
	return err
}

func (h *History) typeByName(aggregate string) (*aggregates.Type, error) {
	if t, ok := h.types[aggregate]; ok {
		return t, nil
	}

	return nil, fmt.Errorf("%w: aggregate type %q", event.ErrUnknownType, aggregate)
}

// resolveStream returns the type and the address of a stream of the tenant in ctx.
func (h *History) resolveStream(
	ctx context.Context,
	aggregate string,
	stream event.StreamID,
) (*aggregates.Type, event.Address, error) {
	typ, err := h.typeByName(aggregate)
	if err != nil {
		return nil, event.Address{}, err
	}

	tenant, err := typ.Tenant(ctx)
	return typ, typ.At(tenant, stream), err
}

// whereStream selects the events or outcomes of a stream.
const whereStream = `WHERE aggregate = $1 AND stream = $2 AND tenant = $3 `

// createdAt returns the recorded time of a stream's first event, or event.ErrNotFound.
func (h *History) createdAt(ctx context.Context, from string, address event.Address) (time.Time, error) {
	sql := `SELECT recorded_time FROM ` + from + `ORDER BY version LIMIT 1`
	var recorded time.Time
	err := h.pool.QueryRow(ctx, sql, address.Aggregate, string(address.Stream), address.Tenant).Scan(&recorded)
	if errors.Is(err, pgx.ErrNoRows) {
		return time.Time{}, notFound(address.Aggregate, address.Stream)
	}

	if err != nil {
		action := fmt.Sprintf("look for stream %s/%s", address.Aggregate, address.Stream)
		return time.Time{}, StoreError(ctx, action, err)
	}

	return recorded, nil
}

func notFound(aggregate string, stream event.StreamID) error {
	return fmt.Errorf("stream %s/%s: %w", aggregate, stream, event.ErrNotFound)
}

// outcomeSQL selects one outcome of a command ID, which can have several outcomes, even of different principals. It
// prefers the caller's outcomes. Among these, it prefers the first accepted outcome, because only that outcome is not a
// repeated response and contains the events. If no attempt was accepted, it selects the last attempt.
// It includes deleted streams, because the sender of a deletion must be able to learn its outcome.
//
// $8 is the other spelling of the ID. If both spellings were accepted as separate commands, each finds its own.
const outcomeSQL = outcomeSelect + `{views}.all_history_outcomes_with_deleted ` + whereStream + `
AND command_id IN ($6, $8) AND ($7::bigint IS NULL OR command_offset = $7)
ORDER BY coalesce(principal, '') = $5 DESC, kind = $4 DESC, replayed, (kind = $4 AND command_id = $6) DESC,
	CASE WHEN kind = $4 THEN command_offset ELSE -command_offset END
LIMIT 1`

// Outcome returns the outcome of a command, without State, Digest and Offset, or event.ErrNotFound. If there were
// several attempts with the same ID, and no offset selects one, it returns the accepted attempt, or else the last
// attempt. The caller is a principal, such as "user:u-1". The caller's attempts take precedence over the attempts of
// other principals.
func (h *History) Outcome(
	ctx context.Context,
	aggregate string,
	stream event.StreamID,
	attempt Attempt,
	caller string,
) (wire.Outcome, error) {
	action := fmt.Sprintf("outcome of command %q of %s/%s", attempt.CommandID, aggregate, stream)
	_, address, err := h.resolveStream(ctx, aggregate, stream)
	if err != nil {
		return wire.Outcome{}, err
	}

	otherID := attempt.CommandID
	if other, ok := wire.AppendOtherSpelling(nil, attempt.CommandID); ok {
		otherID = string(other)
	}

	rows, _ := h.pool.Query(ctx, outcomeSQL, aggregate, string(stream), address.Tenant, int16(event.Accepted), caller,
		attempt.CommandID, attempt.Offset, otherID)
	outcomes, err := pgx.CollectRows(rows, scanOutcome)
	if err != nil {
		return wire.Outcome{}, StoreError(ctx, action, err)
	}
	if len(outcomes) == 0 {
		return wire.Outcome{}, fmt.Errorf("%s: %w", action, event.ErrNotFound)
	}

	return outcomes[0], nil
}

// scanOutcome reads a row of outcomeSelect.
func scanOutcome(row pgx.CollectableRow) (outcome wire.Outcome, err error) {
	var kind int16
	var position string
	var fields, events []byte
	err = row.Scan(&outcome.Aggregate, &outcome.Stream, &outcome.CommandID, &kind, &outcome.Code, &outcome.Message,
		&fields,
		&outcome.Version, &events, &position, &outcome.Replayed, &outcome.CorrelationID, &outcome.Principal,
		&outcome.RecordedTime, &outcome.Partition, &outcome.CommandOffset, &outcome.Variant, &outcome.Command,
		&outcome.Origin, &outcome.DeadLettered, &outcome.Tenant, &outcome.Boundary)
	if err != nil {
		return outcome, err
	}

	outcome.Kind = event.Kind(kind)
	outcome.Uncompared = outcome.Kind == event.Accepted && outcome.Message != "" // see wire.UncomparedMessage
	outcome.RecordedTime = outcome.RecordedTime.UTC()
	if len(fields) > 0 {
		if err := json.Unmarshal(fields, &outcome.Fields); err != nil {
			return outcome, fmt.Errorf("field errors: %w", err)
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
			return outcome, fmt.Errorf("events: %w", err)
		}

		for _, ref := range refs {
			outcome.Events = append(outcome.Events, event.Ref{
				Type:      ref.Type,
				Version:   ref.Sequence,
				Aggregate: ref.Aggregate,
				Stream:    ref.Stream,
			})
		}
	}

	if position != "" {
		outcome.Position, err = event.ParsePosition(position)
	}

	return outcome, err
}
