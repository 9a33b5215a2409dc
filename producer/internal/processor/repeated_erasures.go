package processor

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// repeatErasures erases the personal data of the current decision if an erasure has covered that data before. The keys
// of the data are never stored, so no consumer can read or copy it, and a Forgotten event clears the state. The other
// fields of the events take effect as usual. If that Forgotten event would also erase newer data, the result is a
// rejection.
//
// An ordinary command is compared only with the lost erasures, because a person may provide data again.
func (h *commandHandler) repeatErasures(part *partition, att *attempt) (err error) {
	result := &h.scratch.decision
	if len(result.keys) == 0 || sourceTimeOf(att.cmd).IsZero() {
		return nil
	}

	var found personal.Erasures
	if att.cmd.ReadAgain || isStoredRecord(att.cmd) {
		if found, err = h.findErasures(result.keys); err != nil {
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
		erasedAt := coveringErasure(att.cmd, h.lostErasures.LastOf(key), found.LastOf(key))
		if erasedAt.IsZero() {
			continue
		}

		// With the current time, the key would look like a new erasure, which also covers the data of later inputs.
		key.ErasedAt = erasedAt
		eventIndex := slices.IndexFunc(result.events, func(e event.Envelope) bool {
			return e.Aggregate == key.Address.Aggregate && e.Stream == key.Address.Stream
		})
		erased := streamSubject{changeIndex: result.changeIndexes[eventIndex], subject: key.Subject}
		if repeated[erased] {
			continue
		}

		repeated[erased] = true
		if err := h.checkNoNewerData(part, key); err != nil {
			return err
		}

		h.log.Warn("the personal data of a command is erased at once, because it counts as older than an erasure",
			"stream", key.Address.String(), "commandId", att.cmd.ID, "subject", key.Subject, "erasedAt", erasedAt)
		forgotten := personal.ForStream(&cqrsflowv1.Forgotten{Subject: key.Subject}, key.Address.Stream)
		if err := h.addEvent(part, att, erased.changeIndex, key.Address.Stream, forgotten); err != nil {
			return err
		}

		stream := result.changes[erased.changeIndex].after
		stream.State = stream.typ.Evolve(stream.State, forgotten)
	}

	return nil
}

// isStoredRecord reports whether a command is the retry of an inbound topic's job, which was stored at cmd.After.
func isStoredRecord(cmd *wire.Command) bool { return cmd.CausationID == "" && !cmd.After.IsZero() }

// coveringErasure returns the time of the erasure that covers the input of a command, or zero. lost and found are the
// times of the last lost erasure and of the last other one, or zero.
func coveringErasure(cmd *wire.Command, lost, found time.Time) time.Time {
	last := latest(lost, found)
	if isStoredRecord(cmd) && !cmd.ReadAgain {
		if !last.Before(cmd.After) {
			return last
		}

		last = lost // An earlier erasure would not have covered the first attempt either.
	}

	if isNewerThan(cmd, last) {
		return time.Time{}
	}

	return last
}

// sourceTimeOf returns the time of the event or record that has caused a command. It is zero for the
// command of a client.
func sourceTimeOf(cmd *wire.Command) time.Time { return cmp.Or(cmd.SourceTime, cmd.After) }

// isNewerThan reports whether the input of a caused command came into being after a time.
func isNewerThan(cmd *wire.Command, t time.Time) bool {
	// Without a causing event, the input of a replay is a record of another system. The clock of that system can be
	// ahead by any amount, and the time at which the record was first read is not known.
	if cmd.ReadAgain && cmd.CausationID == "" {
		return false
	}

	return sourceTimeOf(cmd).After(t)
}

// checkNoNewerData returns a rejection if the stream of a key has data that the key's subject has provided since its
// erasure. A Forgotten event covers all earlier events of its stream. Leaving that event out would not help, because
// an event with empty fields can overwrite the newer data in the state.
func (h *commandHandler) checkNoNewerData(part *partition, key *personal.Key) error {
	hasStoredData, err := h.hasLiveKeys(key)
	if err != nil {
		return err
	}

	isLive := func(other personal.Key) bool {
		return other.Address == key.Address && other.Subject == key.Subject && other.ErasedAt.IsZero()
	}
	if !hasStoredData && !slices.ContainsFunc(part.overlay.keys, isLive) {
		return nil
	}

	return event.Reject(wire.CodeInvalidDataSubject, "the command's personal data of the subject %s counts as older "+
		"than an erasure, and erasing it again would also erase the subject's newer data in %s; drop the dead letter, "+
		"and publish a new command with the current data if it is still needed", key.Subject, key.Address)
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

// hasLiveKeys calls Config.HasLiveKeys. An error has the same effect as one of findErasures.
func (w *worker) hasLiveKeys(ctx context.Context, key *personal.Key) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, storeKeysTimeout)
	defer cancel()
	return w.p.cfg.HasLiveKeys(ctx, key)
}
