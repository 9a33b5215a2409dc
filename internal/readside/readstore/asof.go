package readstore

import (
	"context"
	"fmt"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/query"
)

// At is a point in a stream's history. The zero At is the present. At most one field may be set.
type At struct {
	// Version selects the state after that many events.
	Version event.Version
	// RecordedAt selects the state as it was known at that time, from all events recorded by then.
	RecordedAt time.Time
	// EffectiveAt selects the state as it was at that time, according to what is known now: from all events that
	// happened by then, in the order of their versions. An event that was backdated to before one that it builds on
	// counts without it: an order can be shipped then, and not yet paid. Before the stream's first event happened,
	// there was none, except for aggregates with decider.AnyFirst.
	EffectiveAt time.Time
}

// where limits the events to read. Within a stream, recorded times never decrease, so that they select a prefix, as
// versions do. Effective times can decrease, so that every event has to be checked.
func (a At) where(w *where) {
	switch {
	case a.Version > 0:
		w.add("version <= ?", int64(a.Version))
	case !a.RecordedAt.IsZero():
		w.add("recorded_time <= ?", a.RecordedAt)
	}
}

func (a At) includes(e *event.Envelope) bool {
	return a.EffectiveAt.IsZero() || !e.Time.After(a.EffectiveAt)
}

// EventError means that this version of the program cannot read an event.
type EventError struct {
	Aggregate string
	Stream    event.StreamID
	Version   event.Version
	Type      string
	// Err wraps event.ErrUndecodable or event.ErrUnknownType.
	Err error
}

// Error names the event, and says what is wrong with it.
func (e *EventError) Error() string {
	return fmt.Sprintf("state of %s/%s at version %d (%s): %v", e.Aggregate, e.Stream, e.Version, e.Type, e.Err)
}

// Unwrap returns Err.
func (e *EventError) Unwrap() error { return e.Err }

// State folds a stream, with its aggregate's own decider, up to a point in its history. The snapshot has the version
// and the recorded time of the last event folded. If the stream has no events, the error is event.ErrNotFound; if it
// has none at that time, or has not reached the version, query.ErrNotYet. An event that this version of the program
// cannot read is an *EventError, a gap event.ErrCorrupt.
func (h *History) State(
	ctx context.Context,
	aggregate string,
	stream event.StreamID,
	at At,
) (aggregates.Snapshot, error) {
	typ, address, err := h.find(ctx, aggregate, stream)
	if err != nil {
		return aggregates.Snapshot{}, err
	}

	doing := fmt.Sprintf("state of %s/%s", aggregate, stream)
	var w where
	w.add("aggregate = ?", aggregate)
	w.add("stream = ?", string(stream))
	w.add("tenant = ?", address.Tenant)
	at.where(&w)
	snapshot := h.folds.before(typ, address, at)
	if snapshot.Version > 0 {
		w.add("version > ?", int64(snapshot.Version))
	}

	// Rows are folded as they arrive, so that a long stream is never in memory as a whole.
	rows, _ := h.pool.Query(ctx, eventSelect+w.String()+` ORDER BY version`, w.args...)
	defer rows.Close()
	seen := snapshot.Version
	for rows.Next() {
		var e event.Envelope
		if err := scanEnvelope(rows, &e); err != nil {
			return aggregates.Snapshot{}, StoreError(ctx, doing, err)
		}

		if e.Version != seen+1 {
			return aggregates.Snapshot{}, fmt.Errorf("%s: %w: version %d follows %d",
				doing, event.ErrCorrupt, e.Version, seen)
		}

		seen = e.Version
		if !at.includes(&e) {
			if seen == 1 && !typ.AnyFirst { // the state that later events make without it never was
				return aggregates.Snapshot{}, fmt.Errorf("%s: %w", doing, query.ErrNotYet)
			}

			continue
		}

		if snapshot.State, err = typ.Replay(snapshot.State, &e); err != nil {
			return aggregates.Snapshot{}, &EventError{
				Aggregate: aggregate,
				Stream:    stream,
				Version:   e.Version,
				Type:      e.Type,
				Err:       err,
			}
		}

		snapshot.Version = e.Version
		snapshot.RecordedTime = e.RecordedTime
		if at.EffectiveAt.IsZero() {
			h.folds.keep(typ, address, snapshot)
		}
	}

	if err := rows.Err(); err != nil {
		return aggregates.Snapshot{}, StoreError(ctx, doing, err)
	}
	if snapshot.Version > 0 && snapshot.Version >= at.Version {
		return snapshot, nil
	}

	if seen == 0 {
		began, err := h.began(ctx, address)
		if err == nil && (at.RecordedAt.IsZero() || !began.After(at.RecordedAt)) {
			// its first event has arrived since the query above, which would have returned it
			err = notFound(aggregate, stream)
		}

		if err != nil {
			return aggregates.Snapshot{}, err
		}
	}

	return aggregates.Snapshot{}, fmt.Errorf("%s: %w", doing, query.ErrNotYet)
}
