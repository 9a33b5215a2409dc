package processor

import (
	"context"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/schema/personal"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// repeatErasures erases the personal data of the current decision if an erasure has covered that data before. The keys
// of the data are never stored, so no consumer can read or copy it, and a Forgotten event clears the state. The other
// fields of the events take effect as usual.
//
// An ordinary command is compared only with the lost erasures, because a person may provide data again.
func (s *step) repeatErasures(part *partition, att *attempt) (err error) {
	result := &s.scratch.decision
	sourceTime := sourceTimeOf(att.cmd)
	if len(result.keys) == 0 || sourceTime.IsZero() {
		return nil
	}

	var found personal.Erasures
	if att.cmd.Replay != 0 {
		if found, err = s.findErasures(result.keys); err != nil {
			return err
		}
	}

	type streamSubject struct {
		changeIndex int
		subject     string
	}
	repeated := map[streamSubject]bool{}
	for i := range result.keys {
		key := &result.keys[i]
		if !s.lostErasures.Covers(key, sourceTime) && !found.Covers(key, sourceTime) {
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

// findErasures calls Config.FindErasures. An error aborts the transaction, whose commands are then decided again.
func (w *worker) findErasures(ctx context.Context, keys []personal.Key) (personal.Erasures, error) {
	if w.p.cfg.FindErasures == nil {
		return nil, nil
	}

	ctx, cancel := context.WithTimeout(ctx, storeKeysTimeout)
	defer cancel()
	return w.p.cfg.FindErasures(ctx, keys)
}
