package processor

import (
	"cmp"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/schema/personal"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// repeatLostErasures erases the personal data of the current decision if a lost erasure has covered that data before.
// The keys of the data are never stored, so no consumer can read or copy it, and a Forgotten event clears the state.
// The other fields of the events take effect as usual.
func (s *step) repeatLostErasures(part *partition, att *attempt) error {
	sourceTime := cmp.Or(att.cmd.SourceTime, att.cmd.After)
	if len(s.lostErasures) == 0 || sourceTime.IsZero() {
		return nil
	}

	type streamSubject struct {
		changeIndex int
		subject     string
	}
	result := &s.scratch.decision
	repeated := map[streamSubject]bool{}
	for i := range result.keys {
		key := &result.keys[i]
		if !s.lostErasures.Covers(key, sourceTime) {
			continue
		}

		key.ErasedAt = att.cmd.RecordedTime
		eventIndex := slices.IndexFunc(result.events, func(e event.Envelope) bool {
			return e.Aggregate == key.Address.Aggregate && e.Stream == key.Address.Stream
		})
		erased := streamSubject{changeIndex: result.changeIndexes[eventIndex], subject: key.Subject}
		if repeated[erased] {
			continue
		}

		repeated[erased] = true
		forgotten := personal.ForStream(&cqrsflowv1.Forgotten{Subject: key.Subject}, key.Address.Stream)
		if err := s.addEvent(part, att, erased.changeIndex, key.Address.Stream, forgotten); err != nil {
			return err
		}

		stream := result.changes[erased.changeIndex].after
		stream.State = stream.typ.Evolve(stream.State, forgotten)
	}

	return nil
}
