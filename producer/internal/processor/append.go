package processor

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/producer/internal/processor/internal/store"
)

// append emits the events of the decision, and adds the decision to the overlay. It returns the command's stream in its
// new state.
func (h *commandHandler) append(
	part *partition,
	rec *kgo.Record,
	key store.CommandKey,
	claims []claim,
	now time.Time,
	outcome *wire.Outcome,
) (target *loadedStream) {
	cmd := h.scratch.attempt.cmd
	result := &h.scratch.decision
	target = h.scratch.attempt.target
	outcome.Kind = event.Accepted
	outcome.RecordedTime = cmd.RecordedTime
	outcome.Events = h.scratch.refs[:0]
	for i := range result.events {
		envelope := &result.events[i]
		envelope.CommandOffset = rec.Offset
		envelope.Partition = part.number
		envelope.LastOfCommand = i == len(result.events)-1
		logged := *envelope
		logged.Data = result.loggedBodies[i]
		eventRecord := h.enc.Event(&logged, part.topics.Events)
		h.emit(eventRecord)
		part.overlay.events = append(part.overlay.events, appendedEvent{
			stream: result.changes[result.changeIndexes[i]].after.id,
			env:    *envelope,
			record: eventRecord,
		})
		outcome.Events = append(outcome.Events, envelope.Ref())
		if cmd.Awaited {
			outcome.Bodies = append(outcome.Bodies, wire.Body{ContentType: envelope.ContentType, Data: envelope.Data})
		}
	}

	h.scratch.refs = outcome.Events
	part.overlay.keys = append(part.overlay.keys, result.keys...)
	if part.typ.Personal {
		part.overlay.noteForgotten(result)
	}

	for _, streamChange := range result.changes {
		part.overlay.streams[streamChange.after.id] = streamChange.after
		if streamChange.after.id == target.id {
			target = streamChange.after
		}
	}

	for _, uniqueClaim := range claims {
		part.overlay.claims = append(part.overlay.claims, uniqueClaim)
		if !uniqueClaim.released {
			part.overlay.claimants[uniqueClaim.value] = uniqueClaim.stream
		}
	}

	if len(result.events) > 0 {
		part.overlay.lastAppend = rec.Offset
		// The time may come from a stream that was written with a wrong clock. It must not spread to the partition.
		if isPlausible(outcome.RecordedTime, now, rec.Timestamp) {
			part.overlay.recorded = outcome.RecordedTime
		}
	}

	accepted := store.Accepted{Offset: rec.Offset, Version: target.Version}
	completeEntry(&accepted, outcome)
	if h.scratch.attempt.transaction {
		accepted.Steps = slices.Clone(outcome.Events)
	} else {
		accepted.Types = h.scratch.types(result.events)
	}

	part.remember(key, accepted)
	if len(result.events) > 0 && wire.IsPermanentID(cmd.ID) {
		part.overlay.permanent = append(part.overlay.permanent, acceptedEntry{key, accepted})
	}

	return target
}
