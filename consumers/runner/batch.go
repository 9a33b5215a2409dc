package runner

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
)

const (
	// maxReasonBytes is the maximum length of the reason that is stored with a dead letter.
	maxReasonBytes = 1000
	// maxUnstoredOffsets is the number of offsets after which the checkpoint is stored even if there is nothing else to
	// store.
	maxUnstoredOffsets = 10_000
	// foreignLogInterval is the minimum time between two log lines about foreign records of a partition.
	foreignLogInterval = 10 * time.Second
)

// SetExactCheckpoints makes the runner store checkpoints whenever they move, and not only with the next change. While a
// version is being built, this lets the store detect that the version has reached the log's end. The method may be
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

	b := w.resetDraft()
	b.To = w.position
	w.recordCount = len(records)
	if w.partition.Source == Outcomes {
		w.addOutcomes(b, records)
	} else {
		w.haltErr = w.addEvents(b, records)
	}

	if !b.mustBeStored(exact) {
		w.advance()
		return
	}

	w.becomeDrafted()
}

// mustBeStored reports whether a batch of records must be passed to the sink.
func (b *Batch) mustBeStored(exactCheckpoints bool) bool {
	if len(b.Events)+len(b.Outcomes)+len(b.AddDeadLetters) > 0 {
		return true
	}

	// Callers wait for the command offset of events, even if the projection does not want these events.
	if b.Partition.Source == Events && b.To.CommandOffset != b.From.CommandOffset {
		return true
	}

	skipped := b.To.Next - b.From.Next
	return skipped >= maxUnstoredOffsets || (exactCheckpoints && skipped > 0)
}

// addEvents adds records to the batch, as events or dead letters. An error stops the partition after the preceding
// records have been applied.
func (w *worker) addEvents(b *Batch, records []*kgo.Record) error {
	complete := *b // the batch before the current transaction, which is restored if the partition halts
	for _, rec := range records {
		if rec.Attrs.IsControl() {
			b.To.Next = rec.Offset + 1
			complete.To.Next = rec.Offset + 1
			continue
		}

		b.Events = extend(b.Events)
		recorded := &b.Events[len(b.Events)-1]
		verdict, err := w.reader.parseEnvelope(rec, &recorded.Envelope)
		if verdict == verdictApply {
			verdict = w.decodeOrDeadLetter(b, recorded)
		}

		inTransaction := verdict != verdictForeign && recorded.Transaction.Type != "" && !recorded.LastOfCommand
		switch verdict {
		case verdictHalt:
			b.Events = b.Events[:len(complete.Events)]
			b.AddDeadLetters = b.AddDeadLetters[:len(complete.AddDeadLetters)]
			b.To = complete.To
			return err
		case verdictForeign:
			w.reportForeign(err)
		case verdictSkip, verdictApply, verdictDeadLetter:
			w.lastRecorded = recorded.RecordedTime
			if recorded.LastOfCommand {
				b.To.CommandOffset = recorded.CommandOffset
			}
		}

		if verdict == verdictApply {
			b.correctTime(recorded, rec)
		} else {
			b.Events = b.Events[:len(b.Events)-1]
		}

		b.To.Next = rec.Offset + 1
		if !inTransaction {
			complete.Events = b.Events
			complete.AddDeadLetters = b.AddDeadLetters
			complete.To = b.To
		}
	}

	return nil
}

// correctTime records the time by which an event is merged, if that differs from its recorded time.
func (b *Batch) correctTime(e *event.Recorded, rec *kgo.Record) {
	at := mergeTime(e.RecordedTime, rec)
	if at.Equal(e.RecordedTime) {
		return
	}

	if b.correctedTimes == nil {
		b.correctedTimes = map[int64]time.Time{}
	}

	b.correctedTimes[e.Offset] = at
}

// decodeOrDeadLetter decodes a wanted event, or dead-letters it. It returns verdictApply if the event stays in the
// batch.
func (w *worker) decodeOrDeadLetter(b *Batch, e *event.Recorded) verdict {
	stream := e.Key()
	if firstOffset, blocked := w.newlyBlocked[stream]; blocked {
		b.addDeadLetter(blockedLetter(stream, e.Offset, firstOffset))
		return verdictDeadLetter
	}

	if w.deadLetters.isBlocked(stream) {
		firstOffset := w.deadLetters.lettersOf(stream)[0].Offset
		b.addDeadLetter(blockedLetter(stream, e.Offset, firstOffset))
		return verdictDeadLetter
	}

	if err := w.reader.decodeBody(e); err != nil {
		w.newlyBlocked[stream] = e.Offset
		b.addDeadLetter(rejectedLetter(stream, e.Offset, err, 1))
		w.log.Error("event cannot be decoded; its stream is dead-lettered",
			"stream", stream, "offset", e.Offset, "error", err)
		return verdictDeadLetter
	}

	w.allowGapIfDropped(b, stream)
	return verdictApply
}

// allowGapIfDropped lets the stream's version jump in this batch if an operator has dropped events of the stream. The
// batch then removes the dead letters of the dropped events.
func (w *worker) allowGapIfDropped(b *Batch, stream event.StreamKey) {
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
func (w *worker) addOutcomes(b *Batch, records []*kgo.Record) {
	for _, rec := range records {
		b.To.Next = rec.Offset + 1
		if rec.Attrs.IsControl() {
			continue
		}

		outcome, verdict, err := w.reader.parseOutcome(rec)
		switch verdict {
		case verdictApply, verdictSkip:
			w.lastRecorded = outcome.RecordedTime
			b.To.CommandOffset = outcome.CommandOffset
			if verdict == verdictApply {
				b.Outcomes = append(b.Outcomes, outcome)
			}
		case verdictDeadLetter:
			b.addDeadLetter(rejectedLetter(record.KeyOf(rec), rec.Offset, err, 1))
			w.log.Error("outcome cannot be decoded; it is dead-lettered",
				"stream", string(rec.Key), "offset", rec.Offset, "error", err)
		default:
			w.reportForeign(err)
		}
	}
}

// deadLetter removes the rejected events and the later events of their streams from the batch, and dead-letters them.
func (w *worker) deadLetter(rejections []*RejectionError) {
	b := &w.batch
	w.hadRejection = true

	// Outcomes do not depend on each other, so only the rejected outcomes are dead-lettered.
	if w.partition.Source == Outcomes {
		for _, rejection := range rejections {
			w.deadLetterOutcome(b, rejection)
		}

		return
	}

	firstRejection := map[event.StreamKey]*RejectionError{}
	for _, rejection := range rejections {
		if known := firstRejection[rejection.Stream]; known == nil || rejection.Offset < known.Offset {
			firstRejection[rejection.Stream] = rejection
		}
	}

	keepsEvents := map[event.StreamKey]bool{} // streams with events before their first rejection
	kept := b.Events[:0]
	for _, e := range b.Events {
		stream := e.Key()
		rejection := firstRejection[stream]
		switch {
		case rejection == nil:
			kept = append(kept, e)
		case e.Offset < rejection.Offset:
			keepsEvents[stream] = true
			kept = append(kept, e)
		case e.Offset == rejection.Offset:
			previous, _ := w.deadLetters.find(stream, e.Offset)
			b.addDeadLetter(rejectedLetter(stream, e.Offset, rejection.Err, previous.Attempts+1))
		default:
			previous, _ := w.deadLetters.find(stream, e.Offset)
			letter := blockedLetter(stream, e.Offset, rejection.Offset)
			letter.Attempts = previous.Attempts
			b.addDeadLetter(letter)
		}
	}

	clear(b.Events[len(kept):])
	b.Events = kept

	for stream, rejection := range firstRejection {
		w.newlyBlocked[stream] = rejection.Offset
		w.removals[stream] = slices.DeleteFunc(w.removals[stream], func(offset int64) bool {
			if _, isRetried := w.deadLetters.find(stream, offset); isRetried {
				return offset >= rejection.Offset // these events stay dead-lettered
			}

			return !keepsEvents[stream] // the event was dropped, and no event has crossed its gap yet
		})
		if !keepsEvents[stream] {
			delete(b.Gaps, stream)
		}

		w.log.Error("event was rejected; its stream is dead-lettered",
			"stream", stream, "offset", rejection.Offset, "error", rejection.Err)
	}

	w.clearRetryMarks(b)
}

func (w *worker) deadLetterOutcome(b *Batch, rejection *RejectionError) {
	stream := rejection.Stream
	offset := rejection.Offset
	b.Outcomes = slices.DeleteFunc(b.Outcomes, func(o event.Outcome) bool { return o.Offset == offset })
	w.removals[stream] = slices.DeleteFunc(w.removals[stream], func(o int64) bool { return o == offset })

	previous, _ := w.deadLetters.find(stream, offset)
	b.addDeadLetter(rejectedLetter(stream, offset, rejection.Err, previous.Attempts+1))
	w.log.Error("outcome was rejected; it is dead-lettered", "stream", stream, "offset", offset, "error", rejection.Err)
}

// clearRetryMarks removes the operator's marks from the streams that the batch dead-letters again, so that a stream is
// retried once for each mark, and not forever.
func (w *worker) clearRetryMarks(b *Batch) {
	inBatch := make(map[int64]bool, len(b.AddDeadLetters))
	for i := range b.AddDeadLetters {
		letter := &b.AddDeadLetters[i]
		inBatch[letter.Offset] = true
		if _, blocked := w.newlyBlocked[letter.Stream]; blocked {
			letter.Retry = false
		}
	}

	for stream, firstOffset := range w.newlyBlocked {
		for _, letter := range w.deadLetters.lettersOf(stream) {
			if letter.Retry && letter.Offset >= firstOffset && !inBatch[letter.Offset] {
				letter.Retry = false
				b.addDeadLetter(letter)
			}
		}
	}

	slices.SortFunc(b.AddDeadLetters, compareLetters)
}

func (b *Batch) addDeadLetter(letter DeadLetter) {
	b.AddDeadLetters = append(b.AddDeadLetters, letter)
}

// blockedLetter returns the dead letter for an event that waits behind an earlier dead letter of its stream.
func blockedLetter(stream event.StreamKey, offset, firstOffset int64) DeadLetter {
	return DeadLetter{
		Stream:         stream,
		Offset:         offset,
		Reason:         fmt.Sprintf("behind the event at offset %d", firstOffset),
		DeadLetteredAt: time.Now(),
	}
}

// rejectedLetter returns the dead letter for an event or outcome that could not be decoded or applied.
func rejectedLetter(stream event.StreamKey, offset int64, err error, attempts int) DeadLetter {
	var rejection *RejectionError
	if errors.As(err, &rejection) {
		err = rejection.Err
	}

	reason := err.Error()
	if len(reason) > maxReasonBytes {
		reason = reason[:maxReasonBytes]
	}

	return DeadLetter{
		Stream:         stream,
		Offset:         offset,
		Reason:         reason,
		Attempts:       attempts,
		DeadLetteredAt: time.Now(),
	}
}

// extend grows a slice by one element, and reuses the memory of that element except for its body.
func extend(events []event.Recorded) []event.Recorded {
	if len(events) < cap(events) {
		events = events[:len(events)+1]
		events[len(events)-1].Body = nil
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
