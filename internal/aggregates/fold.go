package aggregates

import (
	"fmt"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

// Evolve returns the state after events, and modifies neither. It copies the state once, however many events there are.
func (t *Type) Evolve(state any, events ...any) any {
	state = t.Funcs.Copy(state)
	for _, e := range events {
		state = t.Update(state, e)
	}

	return state
}

// Update is Evolve for a state that nobody else has, which it modifies. nil, a retired event, changes nothing.
//
// The event is copied, because handlers keep parts of it in the state and may modify them later. Those parts can belong
// to the command or to an earlier state, or occur twice, and then the result would differ from that of a replay.
func (t *Type) Update(state, e any) any {
	if e == nil {
		return state
	}

	return t.Funcs.Apply(state, t.Funcs.Copy(e))
}

// Replay is Update for an event from the log, which needs no copy. It does not check that versions are contiguous;
// Extend does.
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

// Snapshot is a state of a stream at a version.
type Snapshot struct {
	State        any
	Version      event.Version
	RecordedTime time.Time
}

// EmptySnapshot returns the snapshot of a stream without events.
func (t *Type) EmptySnapshot() Snapshot { return Snapshot{State: t.Initial()} }

// Extend replays the next event of a stream, which modifies the state of s. It returns event.ErrCorrupt if e has
// another version than the next.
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
