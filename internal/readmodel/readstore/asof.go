package readstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/readoptions"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// At is a point in a stream's history. The zero At is the present. At most one field may be set.
type At struct {
	// Version selects the state after that many events.
	Version event.Version
	// RecordedAt selects the state as it was known at that time, from all events recorded by then.
	RecordedAt time.Time
	// EffectiveAt selects the state as it was at that time, according to what is known now. It folds all events that
	// happened by then, in the order of their versions. A backdated event is included even if an event that it depends
	// on is not, so an order can appear shipped but not yet paid. Before the time of its first event, a stream has no
	// state, except for aggregates with decider.NoCreationEvent. The snapshot's field Omitted names such gaps.
	EffectiveAt time.Time
}

// highestVersion is the largest bigint.
const highestVersion = `9223372036854775807`

// firstLaterSQL selects the first version after $4 that was recorded after the time $5, or else highestVersion.
const firstLaterSQL = `coalesce((SELECT version FROM ` + recordedStream +
	`AND version > $4 AND recorded_time > $5 ORDER BY version LIMIT 1), ` + highestVersion + `)`

// condition limits the events to read, with an argument $5 if it needs one. Within a stream, recorded times never
// decrease, so a recorded time selects the first events of the stream, as a version does. Effective times can decrease,
// so all events are read, and the method includes checks each of them.
func (a At) condition() (sql string, args []any) {
	switch {
	case a.Version > 0:
		return `AND version <= $5`, []any{int64(a.Version)}
	case !a.RecordedAt.IsZero():
		return `AND version < ` + firstLaterSQL, []any{a.RecordedAt}
	default:
		return "", nil
	}
}

// includes reports whether an event had happened by EffectiveAt. It is true if EffectiveAt is not set.
func (a At) includes(e *event.Envelope) bool {
	return a.EffectiveAt.IsZero() || !e.Time.After(a.EffectiveAt)
}

// maxOmittedVersions limits the versions that a snapshot lists as omitted, because a stream can be very long.
const maxOmittedVersions = 100

// gaps finds the events that a fold leaves out before an event that it includes.
type gaps struct {
	// skipped describes all events that were left out so far, and omitted those that an included event follows.
	skipped aggregates.Omitted
	omitted *aggregates.Omitted
}

func (g *gaps) skip(version event.Version) {
	g.skipped.Count++
	if len(g.skipped.Versions) < maxOmittedVersions {
		g.skipped.Versions = append(g.skipped.Versions, version)
	}
}

func (g *gaps) include() {
	if g.skipped.Count > 0 {
		g.omitted = new(g.skipped)
	}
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

// Error names the event, and describes the problem.
func (e *EventError) Error() string {
	return fmt.Sprintf("stream %s/%s at version %d (%s): %v", e.Aggregate, e.Stream, e.Version, e.Type, e.Err)
}

// IsTooNew reports whether a newer release has written the event. Otherwise, the event is damaged.
func (e *EventError) IsTooNew() bool { return errors.Is(e.Err, event.ErrUnknownType) }

// Unwrap returns Err.
func (e *EventError) Unwrap() error { return e.Err }

// State folds a stream with its aggregate's decider, up to a point in its history. The snapshot has the version and the
// recorded time of the last folded event. The error is:
//   - event.ErrNotFound if the stream has no events
//   - ErrDeleted if the stream has been deleted; only a subscriber can read its earlier states
//   - query.ErrNotYet if the stream had no events at that time, or has not reached the version
//   - an *EventError if this version of the program cannot read an event
//   - event.ErrCorrupt if a version is missing
//   - personal.ErrErased if a subscriber asks for a state whose data a later erasure has destroyed
func (h *History) State(
	ctx context.Context,
	aggregate string,
	stream event.StreamID,
	at At,
) (aggregates.Snapshot, error) {
	return h.state(ctx, visibleStream(ctx), aggregate, stream, at)
}

// state implements State. from is servedStream or recordedStream.
func (h *History) state(
	ctx context.Context, from, aggregate string, stream event.StreamID, at At,
) (aggregates.Snapshot, error) {
	typ, address, err := h.resolveStream(ctx, aggregate, stream)
	if err != nil {
		return aggregates.Snapshot{}, err
	}

	action := fmt.Sprintf("state of %s/%s", aggregate, stream)
	snapshot := h.cache.latestBefore(typ, address, at)

	// A state with decrypted data is not cached, because the cache would not notice an erasure.
	cacheable := at.EffectiveAt.IsZero()
	events := personal.Decrypter{Cipher: h.cipher, Purpose: personal.PurposeOf(ctx)}
	events.Next = func(envelope *event.Envelope) (err error) {
		if snapshot.State, err = typ.Replay(snapshot.State, envelope); err != nil {
			return &EventError{
				Aggregate: aggregate,
				Stream:    stream,
				Version:   envelope.Version,
				Type:      envelope.Type,
				Err:       err,
			}
		}

		snapshot.Version = envelope.Version
		snapshot.RecordedTime = envelope.RecordedTime
		snapshot.Assignment = cmp.Or(wire.StreamAssignment(envelope), snapshot.Assignment)
		if cacheable {
			h.cache.add(typ, address, snapshot)
		}

		return nil
	}

	// Rows are folded as they arrive, so that a long stream is never in memory as a whole.
	upToPoint, point := at.condition()
	rows, _ := h.pool.Query(ctx, eventSelect+from+`AND version > $4 `+upToPoint+` ORDER BY version`,
		append([]any{aggregate, string(stream), address.Tenant, int64(snapshot.Version)}, point...)...)
	defer rows.Close()
	cachedVersion := snapshot.Version
	lastVersion := cachedVersion
	isCreated := snapshot.Exists()
	var found gaps
	for rows.Next() {
		var envelope event.Envelope
		if err := scanEnvelope(rows, &envelope); err != nil {
			return aggregates.Snapshot{}, StoreError(ctx, action, err)
		}

		if envelope.Version != lastVersion+1 {
			return aggregates.Snapshot{}, fmt.Errorf("%s: %w: version %d follows %d",
				action, event.ErrCorrupt, envelope.Version, lastVersion)
		}

		lastVersion = envelope.Version
		isCreation := !isCreated && typ.Creates(envelope.Type)
		isCreated = isCreated || isCreation
		if !at.includes(&envelope) {
			// Without the first event, later events would produce an impossible state
			if isCreation && !typ.NoCreationEvent {
				return aggregates.Snapshot{}, fmt.Errorf("%s: %w", action, readoptions.ErrNotYet)
			}

			found.skip(envelope.Version)
			continue
		}

		found.include()
		cacheable = cacheable && !personal.IsEncrypted(envelope.Data)
		if err := events.Add(ctx, &envelope); err != nil {
			return aggregates.Snapshot{}, err
		}
	}

	if err := rows.Err(); err != nil {
		return aggregates.Snapshot{}, StoreError(ctx, action, err)
	}
	if err := events.Flush(ctx); err != nil {
		return aggregates.Snapshot{}, err
	}

	// If the query has returned no event, it may hide the stream, whose earlier state can still be in the cache.
	isDeleted := aggregates.IsDeleted(snapshot.State)
	mayBeHidden := from == servedStream && lastVersion == cachedVersion
	if mayBeHidden && (typ.Deletable || cachedVersion > 0) {
		if isDeleted, err = h.IsDeleted(ctx, aggregate, stream); err != nil {
			return aggregates.Snapshot{}, err
		}
	}

	if isDeleted {
		return aggregates.Snapshot{}, deleted(aggregate, stream)
	}

	if handling, isHandler := personal.HandlingOf(ctx); isHandler && events.HasErased && !handling.AcceptErased {
		if err := h.checkNotErasedAfter(ctx, address, lastVersion); err != nil {
			return aggregates.Snapshot{}, err
		}
	}

	if snapshot.Version > 0 && snapshot.Version >= at.Version {
		snapshot.Omitted = found.omitted
		return snapshot, nil
	}

	// No event was read. Either the stream does not exist, or it was created after RecordedAt.
	if lastVersion == 0 {
		created, err := h.createdAt(ctx, from, address)
		if err != nil {
			return aggregates.Snapshot{}, err
		}

		if at.RecordedAt.IsZero() || !created.After(at.RecordedAt) {
			// The first event matches the query above, but that query did not return it. The stream was therefore
			// created only after that query had run.
			return aggregates.Snapshot{}, notFound(aggregate, stream)
		}
	}

	return aggregates.Snapshot{}, fmt.Errorf("%s: %w", action, readoptions.ErrNotYet)
}

// checkNotErasedAfter returns personal.ErrErased if a stream has a Forgotten event after a version. It asks the read
// model that erases the keys, because the history can be behind that read model.
func (h *History) checkNotErasedAfter(ctx context.Context, address event.Address, version event.Version) error {
	const sql = `SELECT EXISTS (SELECT FROM {views}.all_personal_data_forgotten ` + whereStream + `AND version > $4)`
	var isErased bool
	row := h.pool.QueryRow(ctx, sql, address.Aggregate, string(address.Stream), address.Tenant, int64(version))
	if err := row.Scan(&isErased); err != nil {
		return StoreError(ctx, "look for erasures of "+address.String(), err)
	}
	if isErased {
		return fmt.Errorf("state of %s at version %d: %w", address, version, personal.ErrErased)
	}

	return nil
}
