package runner

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
)

// maxReason is the maximum length in bytes of the stored reason for parking an event.
const maxReason = 1000

// lazyCheckpoint is the number of offsets after which the checkpoint is stored even if there is nothing else to store.
const lazyCheckpoint = 10_000

// SetExactCheckpoints makes the runner store checkpoints whenever they move, and not only with the next change. While a
// version is being built, this lets the store tell when it has reached the log's end. Exact may be called at any time.
func (r *Runner) SetExactCheckpoints(on bool) { r.exact.Store(on) }

// draftRecords drafts a batch from the first records of the queue, and reports whether it must be stored. If not, it
// passes them.
func (w *worker) draftRecords(recs []*kgo.Record) bool {
	exact := w.r.exact.Load()
	if w.fatal != nil || len(recs) == 0 && (!exact || w.position == w.checkpoint) {
		return false
	}

	b := w.begin()
	b.To, w.records = w.position, len(recs)
	if w.p.Source == Outcomes {
		w.buildOutcomes(b, recs)
	} else {
		w.halt = w.build(b, recs)
	}

	// Callers wait for the command offset of events, even if the read model does not want them.
	w.drafted = len(b.Events)+len(b.Outcomes)+len(b.AddDeadLetters) > 0 ||
		w.p.Source == Events && b.To.CommandOffset != b.From.CommandOffset ||
		b.To.Next-b.From.Next >= lazyCheckpoint || exact && b.To.Next > b.From.Next
	if !w.drafted {
		w.advance()
	}

	return w.drafted
}

// build sorts records into the batch. An error stops the partition after the records before it have been
// applied.
func (w *worker) build(b *Batch, recs []*kgo.Record) error {
	whole := *b // the batch before the current transaction, to which a halt goes back
	for _, rec := range recs {
		if rec.Attrs.IsControl() {
			b.To.Next = rec.Offset + 1
			whole.To.Next = rec.Offset + 1
			continue
		}

		b.Events = extend(b.Events)
		e := &b.Events[len(b.Events)-1]
		v, err := w.read.envelope(rec, &e.Envelope)
		if v == apply {
			v, err = w.admit(b, e)
		}

		within := v != foreign && e.Transaction.Type != "" && !e.LastOfCommand
		switch v {
		case halt:
			b.Events = b.Events[:len(whole.Events)]
			b.AddDeadLetters = b.AddDeadLetters[:len(whole.AddDeadLetters)]
			b.To = whole.To
			return err
		case foreign:
			w.warnForeign(err)
		case pass, apply, poison:
			w.lastRecorded = e.RecordedTime
			if e.LastOfCommand {
				b.To.CommandOffset = e.CommandOffset
			}
		}

		if v != apply {
			b.Events = b.Events[:len(b.Events)-1]
		} else if at := orderOf(e.RecordedTime, rec); !at.Equal(e.RecordedTime) {
			if b.corrected == nil {
				b.corrected = map[int64]time.Time{}
			}

			b.corrected[e.Offset] = at
		}

		b.To.Next = rec.Offset + 1
		if !within {
			whole.Events = b.Events
			whole.AddDeadLetters = b.AddDeadLetters
			whole.To = b.To
		}
	}

	return nil
}

// admit decodes a wanted event, or parks it. It returns apply if the event stays in the batch.
func (w *worker) admit(b *Batch, e *event.Recorded) (verdict, error) {
	stream := e.Key()
	if from, fresh := w.fresh[stream]; fresh {
		b.AddDeadLetters = append(b.AddDeadLetters, behind(stream, e.Offset, from))
		return poison, nil
	}

	if w.parked.holds(stream) {
		b.AddDeadLetters = append(b.AddDeadLetters,
			behind(stream, e.Offset, w.parked.byStream[stream].pointers[0].Offset))
		return poison, nil
	}

	if err := w.read.body(e); err != nil {
		w.fresh[stream] = e.Offset
		b.AddDeadLetters = append(b.AddDeadLetters, refused(stream, e.Offset, err, 1))
		w.log.Error("event cannot be decoded; its stream is parked", "stream", stream, "offset", e.Offset, "error", err)
		return poison, nil
	}

	if dropped := w.parked.gap(stream); dropped != nil && !b.Gaps[stream] {
		w.allowGap(b, stream, dropped)
	}

	return apply, nil
}

func (w *worker) allowGap(b *Batch, stream event.StreamKey, dropped []int64) {
	if b.Gaps == nil {
		b.Gaps = map[event.StreamKey]bool{}
	}

	b.Gaps[stream] = true
	w.unpark[stream] = append(w.unpark[stream], dropped...)
}

func (w *worker) buildOutcomes(b *Batch, recs []*kgo.Record) {
	for _, rec := range recs {
		b.To.Next = rec.Offset + 1
		if rec.Attrs.IsControl() {
			continue
		}

		o, v, err := w.read.outcome(rec)
		switch v {
		case apply, pass:
			w.lastRecorded = o.RecordedTime
			b.To.CommandOffset = o.CommandOffset
			if v == apply {
				b.Outcomes = append(b.Outcomes, o)
			}
		case poison:
			b.AddDeadLetters = append(b.AddDeadLetters, refused(record.KeyOf(rec), rec.Offset, err, 1))
			w.log.Error("outcome cannot be decoded; it is parked",
				"stream", string(rec.Key), "offset", rec.Offset, "error", err)
		default:
			w.warnForeign(err)
		}
	}
}

// cut removes the refused events and the later events of their streams from the batch, and parks them.
func (w *worker) cut(refusals []*RejectionError) {
	b := &w.batch
	w.hadRefusal = true
	if w.p.Source == Outcomes { // they do not build on each other, so only the refused ones are parked
		for _, p := range refusals {
			w.cutOutcome(b, p)
		}

		return
	}

	first := map[event.StreamKey]*RejectionError{}
	for _, p := range refusals {
		if known := first[p.Stream]; known == nil || p.Offset < known.Offset {
			first[p.Stream] = p
		}
	}

	hasEarlier := map[event.StreamKey]bool{} // refused streams that keep events in the batch
	kept := b.Events[:0]
	for _, e := range b.Events {
		stream := e.Key()
		p := first[stream]
		switch {
		case p == nil:
			kept = append(kept, e)
		case e.Offset < p.Offset:
			hasEarlier[stream] = true
			kept = append(kept, e)
		case e.Offset == p.Offset:
			old, _ := w.parked.find(stream, e.Offset)
			b.AddDeadLetters = append(b.AddDeadLetters, refused(stream, e.Offset, p.Err, old.Attempts+1))
		default:
			old, _ := w.parked.find(stream, e.Offset)
			ptr := behind(stream, e.Offset, p.Offset)
			ptr.Attempts = old.Attempts
			b.AddDeadLetters = append(b.AddDeadLetters, ptr)
		}
	}

	clear(b.Events[len(kept):])
	b.Events = kept

	for stream, p := range first {
		w.fresh[stream] = p.Offset
		w.unpark[stream] = slices.DeleteFunc(w.unpark[stream], func(o int64) bool {
			if _, drained := w.parked.find(stream, o); drained {
				return o >= p.Offset // these stay parked
			}

			return !hasEarlier[stream] // the gap is still ahead
		})
		if !hasEarlier[stream] {
			delete(b.Gaps, stream)
		}

		w.log.Error("event was refused; its stream is parked", "stream", stream, "offset", p.Offset, "error", p.Err)
	}

	w.settle(b)
}

func (w *worker) cutOutcome(b *Batch, p *RejectionError) {
	stream, attempts := p.Stream, 1
	b.Outcomes = slices.DeleteFunc(b.Outcomes, func(o event.Outcome) bool { return o.Offset == p.Offset })
	if l := w.parked.byStream[stream]; l != nil {
		for _, ptr := range l.pointers {
			if ptr.Offset == p.Offset {
				attempts = ptr.Attempts + 1
			}
		}
	}

	w.unpark[stream] = slices.DeleteFunc(w.unpark[stream], func(o int64) bool { return o == p.Offset })
	b.AddDeadLetters = append(b.AddDeadLetters, refused(stream, p.Offset, p.Err, attempts))
	w.log.Error("outcome was refused; it is parked", "stream", stream, "offset", p.Offset, "error", p.Err)
}

// settle removes the operator's marks from the streams that the batch parks again, so that a stream is retried once
// per mark, and not forever.
func (w *worker) settle(b *Batch) {
	inBatch := make(map[int64]bool, len(b.AddDeadLetters))
	for i := range b.AddDeadLetters {
		inBatch[b.AddDeadLetters[i].Offset] = true
		if _, fresh := w.fresh[b.AddDeadLetters[i].Stream]; fresh {
			b.AddDeadLetters[i].Retry = false
		}
	}

	for stream, from := range w.fresh {
		l := w.parked.byStream[stream]
		if l == nil {
			continue
		}

		for _, ptr := range l.pointers {
			if ptr.Retry && ptr.Offset >= from && !inBatch[ptr.Offset] {
				ptr.Retry = false
				b.AddDeadLetters = append(b.AddDeadLetters, ptr)
			}
		}
	}

	slices.SortFunc(b.AddDeadLetters, func(a, c DeadLetter) int { return cmp.Compare(a.Offset, c.Offset) })
}

func behind(stream event.StreamKey, offset, first int64) DeadLetter {
	return DeadLetter{
		Stream: stream, Offset: offset, DeadLetteredAt: time.Now(),
		Reason: fmt.Sprintf("behind the event at offset %d", first),
	}
}

func refused(stream event.StreamKey, offset int64, err error, attempts int) DeadLetter {
	var p *RejectionError
	if errors.As(err, &p) {
		err = p.Err
	}

	return DeadLetter{
		Stream:         stream,
		Offset:         offset,
		Reason:         clip(err.Error()),
		Attempts:       attempts,
		DeadLetteredAt: time.Now(),
	}
}

func clip(reason string) string { return reason[:min(len(reason), maxReason)] }

// extend grows a slice by one element, and reuses the memory of that element except for its body.
func extend(s []event.Recorded) []event.Recorded {
	if len(s) < cap(s) {
		s = s[:len(s)+1]
		s[len(s)-1].Body = nil
		return s
	}

	return append(s, event.Recorded{})
}

// warnForeign logs at most one record every ten seconds. The status counts all of them.
func (w *worker) warnForeign(err error) {
	w.foreign++
	if time.Since(w.warned) < 10*time.Second {
		return
	}

	w.warned = time.Now()
	w.log.Warn("record skipped: cqrsflow did not write it", "error", err)
}
