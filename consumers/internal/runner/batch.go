package runner

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

const (
	// maxReasonBytes is the maximum length of the reason that is stored with a dead letter.
	maxReasonBytes = 1000
	// firstAttempt is the value of DeadLetter.Attempts for an event that has failed once.
	firstAttempt = 1
	// MaxUnstoredOffsets is the number of offsets after which the checkpoint is stored even if there is nothing else to
	// store.
	MaxUnstoredOffsets = 10_000
	// foreignLogInterval is the minimum time between two log lines about a partition's foreign records, which are
	// records that cqrsflow did not write.
	foreignLogInterval = 10 * time.Second
)

// SetExactCheckpoints makes the runner store checkpoints whenever they move, and not only with the next change. While a
// version is being filled, this lets the store detect that the version has reached the log's end. The method may be
// called at any time, from any goroutine.
func (r *Runner) SetExactCheckpoints(on bool) { r.exactCheckpoints.Store(on) }

// draftRecords drafts a batch from the first records of the queue. If the batch has nothing to store, the worker skips
// the records and does not enter phaseDrafted.
func (w *worker) draftRecords(records []*kgo.Record) {
	if w.state.phase == phaseFailed {
		return
	}

	exact := w.runner.exactCheckpoints.Load()
	checkpointDue := exact && w.position != w.checkpoint
	if len(records) == 0 && !checkpointDue {
		return
	}

	batch := w.resetDraft()
	batch.To = w.position
	batch.Records = records
	w.recordCount = len(records)
	if w.partition.Source == readmodel.Outcomes {
		w.addOutcomes(batch, records)
	} else {
		w.haltErr = w.addEvents(batch, records)
	}

	if !mustBeStored(batch, exact) {
		w.advance()
		return
	}

	batch.HasBacklog = exact && w.hasBacklogAfter(batch.To.Next)
	w.becomeDrafted()
}

// mustBeStored reports whether a batch of records must be passed to the sink.
func mustBeStored(b *readmodel.Batch, exactCheckpoints bool) bool {
	if len(b.Events)+len(b.Outcomes)+len(b.AddDeadLetters) > 0 {
		return true
	}

	// A query that reads its own writes waits until the stored CommandOffset reaches its command. So a new
	// CommandOffset must be stored even if the projection does not want the command's events.
	if b.Partition.Source == readmodel.Events && b.To.CommandOffset != b.From.CommandOffset {
		return true
	}

	skipped := b.To.Next - b.From.Next
	return skipped >= MaxUnstoredOffsets || (exactCheckpoints && skipped > 0)
}

// addEvents adds records to the batch, as events or dead letters. An error stops the partition after the preceding
// records have been applied.
func (w *worker) addEvents(batch *readmodel.Batch, records []*kgo.Record) error {
	// complete is the batch as it was before the current transaction over several streams. If the partition must
	// stop, the batch is cut back to complete, so that no transaction is applied in part.
	complete := *batch
	for _, rec := range records {
		if rec.Attrs.IsControl() {
			batch.To.AdvancePast(rec)
			complete.To.AdvancePast(rec)
			continue
		}

		batch.Events = extend(batch.Events)
		recorded := &batch.Events[len(batch.Events)-1]
		verdict, err := w.reader.parseEnvelope(rec, &recorded.Envelope)
		if verdict == verdictApply {
			verdict, err = w.decodeOrDeadLetter(batch, recorded)
		}

		// inTransaction reports whether more events of the same transaction over several streams follow.
		inTransaction := verdict != verdictForeign && recorded.Transaction.Type != "" && !recorded.LastOfCommand
		switch verdict {
		case verdictHalt:
			batch.Events = batch.Events[:len(complete.Events)]
			batch.AddDeadLetters = batch.AddDeadLetters[:len(complete.AddDeadLetters)]
			batch.To = complete.To
			return err
		case verdictForeign:
			w.reportForeign(err)
		case verdictSkip, verdictApply, verdictDeadLetter:
			w.lastRecorded = recorded.RecordedTime
			if recorded.LastOfCommand {
				batch.To.CommandOffset = recorded.CommandOffset
			}
		}

		if verdict == verdictApply {
			correctTime(batch, recorded, rec)
		} else {
			batch.Events = batch.Events[:len(batch.Events)-1]
		}

		batch.To.AdvancePast(rec)
		if !inTransaction {
			complete.Events = batch.Events
			complete.AddDeadLetters = batch.AddDeadLetters
			complete.To = batch.To
		}
	}

	return nil
}

// correctTime records an event's merge time (see mergeTime), if the merge time differs from the recorded time.
func correctTime(b *readmodel.Batch, e *event.Recorded, rec *kgo.Record) {
	at := mergeTime(e.RecordedTime, rec)
	if at.Equal(e.RecordedTime) {
		return
	}

	if b.CorrectedTimes == nil {
		b.CorrectedTimes = map[int64]time.Time{}
	}

	b.CorrectedTimes[e.Offset] = at
}

// decodeOrDeadLetter decodes a wanted event, or dead-letters it. It returns verdictApply if the event stays in the
// batch, and an error only with verdictHalt.
func (w *worker) decodeOrDeadLetter(batch *readmodel.Batch, recorded *event.Recorded) (verdict, error) {
	stream := recorded.Key()
	if firstOffset, blocked := w.newlyBlocked[stream]; blocked {
		addLetter(batch, recorded, blockedLetter(stream, recorded.Offset, firstOffset))
		return verdictDeadLetter, nil
	}

	if letters := w.deadLetters.lettersOf(stream); len(letters) > 0 && letters[0].Offset < recorded.Offset {
		addLetter(batch, recorded, blockedLetter(stream, recorded.Offset, letters[0].Offset))
		return verdictDeadLetter, nil
	}

	err := w.reader.decodeBody(recorded)
	if errors.Is(err, wire.ErrUnknownField) {
		return verdictHalt, fmt.Errorf("%w (event %s of %s at offset %d)",
			err, recorded.ID(), recorded.Aggregate, recorded.Offset)
	}

	if err != nil && !w.runner.cfg.Once {
		w.newlyBlocked[stream] = recorded.Offset
		addLetter(batch, recorded, rejectedLetter(stream, recorded.Offset, err, firstAttempt))
		w.log.Error("event cannot be decoded; its stream is dead-lettered",
			"stream", stream, "offset", recorded.Offset, "error", err)
		return verdictDeadLetter, nil
	}

	w.allowGapIfDropped(batch, stream)
	return verdictApply, nil
}

// allowGapIfDropped lets the stream's version jump in this batch if an operator has dropped events of the stream. The
// batch then removes the dead letters of the dropped events.
func (w *worker) allowGapIfDropped(b *readmodel.Batch, stream event.StreamKey) {
	dropped := w.deadLetters.droppedOffsets(stream)
	if dropped == nil || b.Gaps[stream] {
		return
	}

	if b.Gaps == nil {
		b.Gaps = map[event.StreamKey]bool{}
	}

	b.Gaps[stream] = true
	w.removals[stream] = append(w.removals[stream], dropped...)
}

// addOutcomes adds records to the batch, as outcomes or dead letters.
func (w *worker) addOutcomes(batch *readmodel.Batch, records []*kgo.Record) {
	for _, rec := range records {
		batch.To.AdvancePast(rec)
		if rec.Attrs.IsControl() {
			continue
		}

		outcome, verdict, err := w.reader.parseOutcome(rec)
		switch verdict {
		case verdictApply, verdictSkip:
			w.lastRecorded = outcome.RecordedTime
			batch.To.CommandOffset = outcome.CommandOffset
			if verdict == verdictApply {
				batch.Outcomes = append(batch.Outcomes, outcome)
			}
		case verdictDeadLetter:
			batch.AddDeadLetters = append(batch.AddDeadLetters,
				rejectedLetter(record.KeyOf(rec), rec.Offset, err, firstAttempt))
			w.log.Error("outcome cannot be decoded; it is dead-lettered",
				"stream", record.KeyOf(rec), "offset", rec.Offset, "error", err)
		default:
			w.reportForeign(err)
		}
	}
}

// deadLetter removes the rejected events and the later events of their streams from the batch, and dead-letters them.
func (w *worker) deadLetter(rejections []*readmodel.RejectionError) {
	batch := &w.batch
	w.hadRejection = true

	// Outcomes do not depend on each other, so only the rejected outcomes are dead-lettered.
	if w.partition.Source == readmodel.Outcomes {
		for _, rejection := range rejections {
			w.deadLetterOutcome(batch, rejection)
		}

		return
	}

	firstRejection := map[event.StreamKey]*readmodel.RejectionError{}
	for _, rejection := range rejections {
		if known := firstRejection[rejection.Stream]; known == nil || rejection.Offset < known.Offset {
			firstRejection[rejection.Stream] = rejection
		}
	}

	keepsEvents := map[event.StreamKey]bool{} // streams with events before their first rejection
	kept := batch.Events[:0]
	for _, recorded := range batch.Events {
		stream := recorded.Key()
		rejection := firstRejection[stream]
		switch {
		case rejection == nil:
			kept = append(kept, recorded)
		case recorded.Offset < rejection.Offset:
			keepsEvents[stream] = true
			kept = append(kept, recorded)
		case recorded.Offset == rejection.Offset:
			previous, _ := w.deadLetters.find(stream, recorded.Offset)
			addLetter(batch, &recorded, rejectedLetter(stream, recorded.Offset, rejection.Err, previous.Attempts+1))
		default:
			previous, _ := w.deadLetters.find(stream, recorded.Offset)
			letter := blockedLetter(stream, recorded.Offset, rejection.Offset)
			letter.Attempts = previous.Attempts
			addLetter(batch, &recorded, letter)
		}
	}

	clear(batch.Events[len(kept):])
	batch.Events = kept

	for stream, rejection := range firstRejection {
		w.newlyBlocked[stream] = rejection.Offset
		// The batch was going to remove some dead letters of this stream. Cancel the removals that the rejection has
		// made wrong.
		w.removals[stream] = slices.DeleteFunc(w.removals[stream], func(offset int64) bool {
			if _, isRetried := w.deadLetters.find(stream, offset); isRetried {
				return offset >= rejection.Offset // these events stay dead-lettered
			}

			return !keepsEvents[stream] // a dropped event's entry stays until a later event is applied
		})
		if !keepsEvents[stream] {
			delete(batch.Gaps, stream)
		}

		w.log.Error("event was rejected; its stream is dead-lettered",
			"stream", stream, "offset", rejection.Offset, "error", rejection.Err)
	}

	w.clearRetryMarks(batch)
}

// deadLetterOutcome removes a rejected outcome from the batch, and dead-letters it.
func (w *worker) deadLetterOutcome(b *readmodel.Batch, rejection *readmodel.RejectionError) {
	stream := rejection.Stream
	offset := rejection.Offset
	b.Outcomes = slices.DeleteFunc(b.Outcomes, func(o wire.Outcome) bool { return o.Offset == offset })
	w.removals[stream] = slices.DeleteFunc(w.removals[stream], func(o int64) bool { return o == offset })

	previous, _ := w.deadLetters.find(stream, offset)
	b.AddDeadLetters = append(b.AddDeadLetters, rejectedLetter(stream, offset, rejection.Err, previous.Attempts+1))
	w.log.Error("outcome was rejected; it is dead-lettered", "stream", stream, "offset", offset, "error", rejection.Err)
}

// clearRetryMarks clears DeadLetter.Retry for the streams that the batch dead-letters again. A stream is thus retried
// once for each request of an operator, and not forever.
func (w *worker) clearRetryMarks(batch *readmodel.Batch) {
	inBatch := make(map[int64]bool, len(batch.AddDeadLetters))
	for i := range batch.AddDeadLetters {
		letter := &batch.AddDeadLetters[i]
		inBatch[letter.Offset] = true
		if _, blocked := w.newlyBlocked[letter.Stream]; blocked {
			letter.Retry = false
		}
	}

	for stream, firstOffset := range w.newlyBlocked {
		for _, letter := range w.deadLetters.lettersOf(stream) {
			if letter.Retry && letter.Offset >= firstOffset && !inBatch[letter.Offset] {
				letter.Retry = false
				batch.AddDeadLetters = append(batch.AddDeadLetters, letter)
			}
		}
	}

	slices.SortFunc(batch.AddDeadLetters, compareLetters)
}

// addLetter adds the dead letter of an event to a batch.
func addLetter(batch *readmodel.Batch, recorded *event.Recorded, letter readmodel.DeadLetter) {
	letter.CommandOffset = recorded.CommandOffset
	batch.AddDeadLetters = append(batch.AddDeadLetters, letter)
}

// blockedLetter returns the dead letter for an event that waits behind an earlier dead letter of its stream.
func blockedLetter(stream event.StreamKey, offset, firstOffset int64) readmodel.DeadLetter {
	return readmodel.DeadLetter{
		Stream:         stream,
		Offset:         offset,
		Reason:         fmt.Sprintf("behind the event at offset %d", firstOffset),
		DeadLetteredAt: time.Now(),
	}
}

// rejectedLetter returns the dead letter for an event or outcome that could not be decoded or applied.
func rejectedLetter(stream event.StreamKey, offset int64, err error, attempts int) readmodel.DeadLetter {
	if rejection, ok := errors.AsType[*readmodel.RejectionError](err); ok {
		err = rejection.Err
	}

	return readmodel.DeadLetter{
		Stream:         stream,
		Offset:         offset,
		Reason:         bounded.Bytes(err.Error(), maxReasonBytes),
		Attempts:       attempts,
		IsDependent:    errors.Is(err, ErrDependent),
		DeadLetteredAt: time.Now(),
	}
}

// extend grows a slice by one element, and reuses the memory of that element except for its body and its flag Erased.
func extend(events []event.Recorded) []event.Recorded {
	if len(events) < cap(events) {
		events = events[:len(events)+1]
		events[len(events)-1].Body = nil
		events[len(events)-1].Erased = false
		return events
	}

	return append(events, event.Recorded{})
}

// reportForeign counts a record that cqrsflow did not write. It logs at most one record in foreignLogInterval.
func (w *worker) reportForeign(err error) {
	w.foreignCount++
	if time.Since(w.lastForeignLogAt) < foreignLogInterval {
		return
	}

	w.lastForeignLogAt = time.Now()
	w.log.Warn("record skipped: cqrsflow did not write it", "error", err)
}
