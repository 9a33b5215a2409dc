package httpapi

import (
	"slices"
	"sync"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// batchStates holds the states of a batch until their lines are written, within a limit. The first states stay in
// their outcomes. Of the others, it keeps the latest one of each stream, within the same limit again. It is safe for
// concurrent use.
type batchStates struct {
	limit int64

	mu sync.Mutex
	// receivedBytes is the size of all states so far, and latestBytes that of the states in latest.
	receivedBytes, latestBytes int64
	latest                     map[event.Address]lineOutcome
}

type lineOutcome struct {
	line    int
	outcome wire.Outcome
}

func newBatchStates(limit int64) *batchStates {
	return &batchStates{limit: limit, latest: map[event.Address]lineOutcome{}}
}

// receive returns the outcome of a line as it may stay in memory, and whether its states have been removed.
func (b *batchStates) receive(line int, outcome wire.Outcome) (_ wire.Outcome, isReduced bool) {
	b.mu.Lock()
	defer b.mu.Unlock()

	size := stateBytes(outcome)
	b.receivedBytes += size
	if b.receivedBytes <= b.limit {
		return outcome, false
	}

	stream := outcome.Address()
	if total := b.latestBytes - stateBytes(b.latest[stream].outcome) + size; total <= b.limit {
		b.latest[stream], b.latestBytes = lineOutcome{line, outcome}, total
	}

	return withoutStates(outcome), true
}

// complete returns the outcome of a line with its states, if they have been kept. Otherwise, they are read from the
// history when they are rendered.
func (b *batchStates) complete(line int, outcome wire.Outcome) wire.Outcome {
	b.mu.Lock()
	defer b.mu.Unlock()
	if kept, ok := b.latest[outcome.Address()]; ok && kept.line == line {
		return kept.outcome
	}

	return outcome
}

// stateBytes returns the total size of the states in an outcome.
func stateBytes(o wire.Outcome) int64 {
	n := len(o.State)
	for _, s := range o.Streams {
		n += len(s.State)
	}

	return int64(n)
}

// withoutStates returns a copy of an outcome from which all states have been removed.
func withoutStates(o wire.Outcome) wire.Outcome {
	o.State, o.Streams = nil, slices.Clone(o.Streams)
	for i := range o.Streams {
		o.Streams[i].State = nil
	}

	return o
}
