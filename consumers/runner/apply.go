package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/backoff"
	"github.com/cqrsflow/cqrsflow/internal/partlog"
)

// submit applies the batch. It parks what the sink refuses, and retries while the store is down. An error means that
// the session cannot be used any more: it is fenced or corrupt, or the partition is being given up.
func (w *worker) submit(b *Batch) error { return w.applyOrTakeOut(b, w.cut) }

// applyOrTakeOut is like submit, but calls refused to take out of the batch what the sink refuses.
func (w *worker) applyOrTakeOut(b *Batch, refused func(*Batch, *Poison) error) error {
	started := time.Now()
	for attempt, held := 0, 0; ; {
		b.Unpark = b.Unpark[:0]
		for _, offsets := range w.unpark {
			b.Unpark = append(b.Unpark, offsets...)
		}
		slices.Sort(b.Unpark)
		err := w.session.Apply(w.ctx, b)
		var p *Poison
		switch {
		case err == nil:
			w.traced(b, started)
			w.applied(b, time.Since(started))
			return nil
		case w.ctx.Err() != nil:
			return w.ctx.Err()
		case errors.As(err, &p):
			if err := refused(b, p); err != nil {
				return err
			}
			continue
		case errors.Is(err, event.ErrFenced), errors.Is(err, event.ErrCorrupt):
			return err
		case errors.Is(err, ErrHeld):
			if err := backoff.Wait(w.serving, heldLeast, heldMost, held); err != nil {
				return err
			}
			held++
			continue
		}
		w.pauseNow()
		w.failed(Retrying, err, attempt)
		if err := w.r.backoff(w.serving, attempt); err != nil {
			return err
		}
		attempt++
	}
}

// heldLeast and heldMost limit the pause before a batch is tried again after ErrHeld.
const heldLeast, heldMost = 10 * time.Millisecond, time.Second

// applied updates the worker's state after the store has applied the batch.
func (w *worker) applied(b *Batch, took time.Duration) {
	for _, ptr := range b.Park {
		w.parked.add(ptr)
	}
	for stream, offsets := range w.unpark {
		w.parked.remove(stream, offsets)
	}
	w.checkpoint, w.unconfirmed = b.To, time.Now()
	w.checkpointDue = w.unconfirmed.Add(min(moveRest*took, moveMost))
	if b.To.Next >= w.position.Next { // retried events leave the checkpoint where it was
		w.position = b.To
	}
	progress := Progress{Projection: w.r.cfg.Name, Version: w.r.cfg.Version, Partition: b.Partition,
		Events: len(b.Events), Outcomes: len(b.Outcomes), Parked: len(b.Park), Took: took, Checkpoint: b.To}
	if n := len(b.Events); n > 0 {
		progress.RecordedTime = b.Events[n-1].RecordedTime
	}
	if n := len(b.Outcomes); n > 0 {
		progress.RecordedTime = b.Outcomes[n-1].RecordedTime
	}
	w.mu.Lock()
	st := &w.mu.status
	recovered := st.State == Retrying
	if recovered {
		st.State, st.Reason = Live, ""
	}
	w.mu.failing = time.Time{}
	next := max(b.To.Next, st.Checkpoint.Next) // retried events leave the checkpoint where it was, before what was passed
	st.Checkpoint, st.Parked = b.To, w.parked.streams()
	st.Checkpoint.Next = next
	st.Applied += int64(len(b.Events) + len(b.Outcomes))
	st.Batches++
	st.AppliedThrough = w.lastRecorded
	w.mu.Unlock()
	if recovered {
		w.log.Info("the store is back")
	}
	w.r.commits.mark(w.p, next)
	if w.r.cfg.OnBatch != nil {
		w.r.cfg.OnBatch(progress)
	}
}

// passed advances past records that leave nothing to store.
func (w *worker) passed(next int64) {
	w.mu.Lock()
	w.mu.status.Checkpoint.Next = next
	w.mu.Unlock()
	w.r.commits.mark(w.p, next)
}

func (w *worker) countForeign(n int64) {
	if n == 0 {
		return
	}
	w.mu.Lock()
	w.mu.status.Foreign += n
	w.mu.Unlock()
}

// failed records that the sink fails. It logs the first failure, and then one about every thirty seconds.
func (w *worker) failed(s State, err error, attempt int) {
	w.mu.Lock()
	if w.mu.failing.IsZero() {
		w.mu.failing = time.Now()
	}
	since := time.Since(w.mu.failing)
	w.mu.Unlock()
	w.state(s, err.Error())
	if attempt == 0 || attempt%3 == 0 && since > w.r.cfg.RetryMax {
		w.log.Warn("the sink failed; trying again", "error", err, "attempt", attempt+1, "failing_for", since.Round(time.Millisecond).String())
	}
}

// backoff waits before another attempt, with exponentially growing pauses and jitter.
func (r *Runner) backoff(ctx context.Context, attempt int) error {
	return backoff.Wait(ctx, r.cfg.RetryMin, r.cfg.RetryMax, attempt)
}

// drainLimit is how many parked events are retried in one batch.
const drainLimit = 500

// drain looks for parked streams that an operator marked, reads their events from the log again, and applies them in
// order with the current code.
func (w *worker) drain() error {
	pointers, err := w.session.Parked(w.serving)
	w.lookedAt = time.Now()
	if err != nil {
		if w.serving.Err() != nil {
			return nil
		}
		w.log.Warn("reading the parked events failed", "error", err)
		return nil // if the store is down, the next batch shows it
	}
	w.parked.load(pointers)
	w.mu.Lock()
	w.mu.status.Parked = w.parked.streams()
	w.mu.Unlock()
	for {
		due := w.parked.due(drainLimit)
		if len(due) == 0 || w.serving.Err() != nil {
			return nil
		}
		b, err := w.revisit(due)
		switch {
		case err == nil:
			err = w.submit(b)
		case w.serving.Err() != nil:
			return nil
		case !errors.Is(err, event.ErrCorrupt):
			w.log.Warn("parked events could not be read again", "error", err)
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// revisit builds a batch from parked events. Its From and To are equal.
func (w *worker) revisit(due []DeadLetter) (*Batch, error) {
	due, expired, err := w.unexpired(due)
	if err != nil {
		return nil, err
	}
	offsets := make([]int64, len(due))
	for i, ptr := range due {
		offsets[i] = ptr.Offset
	}
	recs, err := partlog.At(w.serving, w.r.cfg.Client, w.p.Topic, w.p.Number, offsets)
	if err != nil {
		return nil, fmt.Errorf("parked events: %w", err)
	}
	b := w.begin(w.checkpoint)
	for _, ptr := range expired {
		w.unpark[ptr.Stream] = append(w.unpark[ptr.Stream], ptr.Offset)
	}
	for i, rec := range recs {
		ptr := due[i]
		if w.p.Source == Outcomes {
			o, v, err := w.read.outcome(rec)
			switch v {
			case apply:
				b.Outcomes = append(b.Outcomes, o)
				fallthrough
			case pass:
				w.unpark[ptr.Stream] = append(w.unpark[ptr.Stream], ptr.Offset)
			default:
				b.Park = append(b.Park, refused(ptr.Stream, ptr.Offset, err, ptr.Attempts+1))
			}
			continue
		}
		if from, fresh := w.fresh[ptr.Stream]; fresh {
			q := behind(ptr.Stream, ptr.Offset, from)
			q.Attempts = ptr.Attempts
			b.Park = append(b.Park, q)
			continue
		}
		b.Events = extend(b.Events)
		e := &b.Events[len(b.Events)-1]
		v, err := w.read.envelope(rec, &e.Envelope)
		if v == apply {
			err = w.read.body(e)
		}
		if v == pass || v == foreign { // the current code does not want it
			b.Events = b.Events[:len(b.Events)-1]
			w.unpark[ptr.Stream] = append(w.unpark[ptr.Stream], ptr.Offset)
			continue
		}
		if err != nil {
			b.Events = b.Events[:len(b.Events)-1]
			w.fresh[ptr.Stream] = ptr.Offset
			b.Park = append(b.Park, refused(ptr.Stream, ptr.Offset, err, ptr.Attempts+1))
			continue
		}
		w.unpark[ptr.Stream] = append(w.unpark[ptr.Stream], ptr.Offset)
		if dropped := w.parked.gap(ptr.Stream); dropped != nil && !b.Gaps[ptr.Stream] {
			w.allowGap(b, ptr.Stream, dropped)
		}
	}
	w.carryMarks(b, due)
	w.settle(b)
	return b, nil
}

// unexpired splits the pointers into those whose records the log still has, and those whose records have expired. Only
// outcomes expire.
func (w *worker) unexpired(due []DeadLetter) (there, expired []DeadLetter, err error) {
	if w.p.Source != Outcomes {
		return due, nil, nil
	}
	starts, err := partlog.Starts(w.serving, w.r.kafka.adm, w.p.Number, w.p.Topic)
	if err != nil {
		return nil, nil, fmt.Errorf("parked outcomes: %w", err)
	}
	start := starts[w.p.Topic]
	n, _ := slices.BinarySearchFunc(due, start, func(p DeadLetter, start int64) int { return cmp.Compare(p.Offset, start) })
	if n > 0 {
		w.log.Warn("parked outcomes expired before they could be retried; they are dropped", "count", n, "from", due[0].Offset, "start", start)
	}
	return due[n:], due[:n], nil
}

// carryMarks marks, for each stream, the first pointer that did not fit into this batch, so that the next drain
// continues there, even after a restart.
func (w *worker) carryMarks(b *Batch, due []DeadLetter) {
	last := map[event.StreamID]int64{}
	for _, ptr := range due {
		last[ptr.Stream] = ptr.Offset
	}
	for stream, offset := range last {
		pointers := w.parked.byStream[stream].pointers
		if i := slices.IndexFunc(pointers, func(p DeadLetter) bool { return p.Offset > offset }); i >= 0 && !pointers[i].Retry {
			next := pointers[i]
			next.Retry = true
			b.Park = append(b.Park, next)
		}
	}
}
