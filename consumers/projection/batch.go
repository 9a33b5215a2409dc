package projection

import (
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// Batch is the input of one call of [Spec.Apply]. It can contain events of several partitions and aggregate types.
// Apply must not change the batch, and must not keep references to its contents after it returns.
type Batch struct {
	// Events are the events to apply. The events of each stream are in order.
	Events []event.Recorded
	// Outcomes are the outcomes of commands that produced no event. It is empty unless [Spec.Outcomes] is set.
	Outcomes []event.Outcome
	// Gaps contains the streams from which an operator has dropped dead letters. Their versions may skip numbers in
	// this batch.
	Gaps map[event.StreamKey]bool
}

// Follows reports whether e is the next event of its stream after the version that the read model has stored. It
// returns false if e has already been applied. If versions are missing and the stream is not in b.Gaps, the error wraps
// [event.ErrCorrupt].
func (b *Batch) Follows(e *event.Recorded, stored event.Version) (bool, error) {
	batch := readmodel.Batch{Gaps: b.Gaps}
	return batch.Follows(e, stored)
}
