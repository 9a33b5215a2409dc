package aggregates

import (
	"fmt"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

// Evolve applies events to a copy of state and returns the copy. It does not modify its arguments.
func (t *Type) Evolve(state any, events ...any) any {
	state = t.Funcs.Copy(state)
	for _, e := range events {
		state = t.Update(state, e)
	}

	return state
}

// Update applies an event to state in place, so the caller must own the state exclusively. A nil event is a retired
// event and changes nothing.
//
// Update copies the event, because a handler may store a nested message of the event in the state, and modify that
// message later. Without the copy, the message could be shared with the command, an earlier state or another field, and
// the result would differ from a replay.
func (t *Type) Update(state, e any) any {
	if e == nil {
		return state
	}

	return t.Funcs.Apply(state, t.Funcs.Copy(e))
}

// Replay is like Update, but decodes an event from the log, which needs no copy. Unlike Extend, it does not check that
// versions are contiguous.
func (t *Type) Replay(state any, e *event.Envelope) (any, error) {
	body, err := t.Codec.DecodeEvent(e)
	if err != nil {
		return nil, fmt.Errorf("event %s of %s: %w", e.ID(), t.Name, err)
	}
	if body == nil {
		return state, nil
	}

	return t.Funcs.Apply(state, body), nil
}

// Snapshot is the state of a stream at a version.
type Snapshot struct {
	State   any
	Version event.Version
	// RecordedTime is when the event with that version was recorded.
	RecordedTime time.Time
	// Assignment is the latest wire.StreamAssignment of the events. Only the history sets it.
	Assignment string
	// Omitted is nil unless the state was read as of an effective time, and lacks events before Version.
	Omitted *Omitted
}

// Omitted describes the events that a state lacks although it includes a later one.
type Omitted struct {
	// Count is the number of these events.
	Count int64
	// Versions contains the versions of the first of them, in ascending order.
	Versions []event.Version
}

// EmptySnapshot returns the snapshot of a stream without events.
func (t *Type) EmptySnapshot() Snapshot { return Snapshot{State: t.Initial()} }

// Extend replays the next event of a stream, and returns the new snapshot. It modifies the state of the given snapshot
// in place. If the event does not have the next version, the error wraps event.ErrCorrupt.
func (t *Type) Extend(s Snapshot, e *event.Envelope) (Snapshot, error) {
	if e.Version != s.Version+1 {
		return s, fmt.Errorf("%w: stream %s/%s has version %d after %d",
			event.ErrCorrupt, t.Name, e.Stream, e.Version, s.Version)
	}

	state, err := t.Replay(s.State, e)
	if err != nil {
		return s, err
	}

	return Snapshot{State: state, Version: e.Version, RecordedTime: e.RecordedTime}, nil
}
