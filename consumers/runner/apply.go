package runner

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

// draft is a partition's next batch, while it is being applied or waits for another attempt.
type draft struct {
	batch   Batch
	drafted bool
	// records is how many records of the queue the batch stands for, foreign how many of them cqrsflow did not write.
	records, foreign int
	// streams that the batch parks, with the offset from which they are parked
	fresh  map[event.StreamKey]int64
	unpark map[event.StreamKey][]int64 // becomes Batch.Unpark
	// retried is how many of the worker's retries the batch stands for.
	retried int
	// hadRefusal reports whether the sink has refused an event of the batch.
	hadRefusal bool
	// halt is why the partition cannot continue after the batch, fatal why it cannot continue now.
	halt, fatal error
	// attempts counts the failures in a row, held how often the sink has returned ErrHeld. retryAt is when to try
	// again.
	attempts, held int
	retryAt        time.Time
}

// begin drops the last batch, and returns an empty one at the checkpoint.
func (w *worker) begin() *Batch {
	b := &w.batch
	clear(b.Events)
	clear(b.Outcomes)
	clear(b.AddDeadLetters)
	clear(b.Gaps)
	clear(w.fresh)
	clear(w.unpark)
	p := w.p
	p.TopicID = w.id
	*b = Batch{
		Partition: p, From: w.checkpoint, To: w.checkpoint, Events: b.Events[:0], Outcomes: b.Outcomes[:0],
		AddDeadLetters: b.AddDeadLetters[:0], RemoveDeadLetters: b.RemoveDeadLetters[:0], Gaps: b.Gaps,
	}
	w.drafted = false
	w.records = 0
	w.foreign = 0
	w.halt = nil
	w.retried, w.hadRefusal = 0, false
	return b
}

// discard drops the batch and what is known about its attempts, when a session ends.
func (w *worker) discard() {
	w.begin()
	w.retries = nil
	w.fatal = nil
	w.attempts = 0
	w.held = 0
	w.retryAt = time.Time{}
}

// listUnparked sets Batch.Unpark.
func (w *worker) listUnparked() {
	w.batch.RemoveDeadLetters = w.batch.RemoveDeadLetters[:0]
	for _, offsets := range w.unpark {
		w.batch.RemoveDeadLetters = append(w.batch.RemoveDeadLetters, offsets...)
	}

	slices.Sort(w.batch.RemoveDeadLetters)
}

// heldLeast and heldMost limit the pause before a batch is tried again after ErrHeld.
const heldLeast, heldMost = 10 * time.Millisecond, time.Second

// conclude handles the result of an attempt to apply the batch. Batches are never skipped: they are tried again, or the
// partition is opened again, or stops.
func (w *worker) conclude(err error, began time.Time) {
	switch {
	case err == nil:
		w.traced(&w.batch, began)
		w.applied(&w.batch, time.Since(began))
	case errors.Is(err, event.ErrFenced), errors.Is(err, event.ErrCorrupt):
		w.fatal = err
	case errors.Is(err, errThrottled):
		w.throttle()
	case errors.Is(err, ErrHeld):
		w.retryAt = time.Now().Add(backoff.Pause(heldLeast, heldMost, w.held))
		w.held = w.held + 1
	case !errors.Is(err, errAbandoned):
		w.retryLater(err)
	}
}

// applied updates the worker's state after the store has applied the batch.
func (w *worker) applied(b *Batch, took time.Duration) {
	for _, ptr := range b.AddDeadLetters {
		w.parked.add(ptr)
	}

	for stream, offsets := range w.unpark {
		w.parked.remove(stream, offsets)
	}

	w.checkpoint = b.To
	w.unconfirmed = b.From != b.To || b.CompareOnly
	progress := Progress{
		Projection:  w.r.cfg.Name,
		Version:     w.r.cfg.Version,
		Partition:   b.Partition,
		Events:      len(b.Events),
		Outcomes:    len(b.Outcomes),
		DeadLetters: len(b.AddDeadLetters),
		Took:        took,
		Checkpoint:  b.To,
	}
	if n := len(b.Events); n > 0 {
		progress.RecordedTime = b.Events[n-1].RecordedTime
	}

	if n := len(b.Outcomes); n > 0 {
		progress.RecordedTime = b.Outcomes[n-1].RecordedTime
	}

	w.recovered()
	w.mu.Lock()
	st := &w.mu.status
	st.Checkpoint.TopicID = b.To.TopicID
	st.Checkpoint.CommandOffset = b.To.CommandOffset
	st.DeadLetteredStreams = w.parked.streams()
	st.AppliedThrough = w.lastRecorded
	st.Applied += int64(len(b.Events) + len(b.Outcomes))
	w.mu.Unlock()
	w.advance()
	if w.r.cfg.OnBatch != nil {
		w.r.cfg.OnBatch(progress)
	}
}

// advance moves past the records of the batch, which has been applied, or has left nothing to store.
func (w *worker) advance() {
	if w.batch.To.Next >= w.position.Next { // retried events leave the checkpoint where it was, before what was passed
		w.position = w.batch.To
	}

	w.mu.Lock()
	st := &w.mu.status
	st.Checkpoint.Next = max(st.Checkpoint.Next, w.position.Next)
	st.Foreign = st.Foreign + int64(w.foreign)
	next := st.Checkpoint.Next
	w.mu.Unlock()
	w.r.commits.mark(w.p, next)
	w.consume(w.records)
	w.consumeRetries(w.retried)
	w.growBatchLimit()
	w.fatal = w.halt
	w.begin()
}

// retryLater records a failure, and sets the time of the next attempt.
func (w *worker) retryLater(err error) {
	w.failed(Retrying, err, w.attempts)
	w.retryAt = time.Now().Add(backoff.Pause(w.r.cfg.RetryMin, w.r.cfg.RetryMax, w.attempts))
	w.attempts = w.attempts + 1
}

// recovered records a success.
func (w *worker) recovered() {
	if w.attempts > 0 {
		w.log.Info("the store is back")
		w.state(Live, "")
	}

	w.attempts, w.held = 0, 0
}

// failed records that the sink fails. It logs the first failure, and then one about every thirty seconds.
func (w *worker) failed(s State, err error, attempt int) {
	w.mu.Lock()
	if w.mu.status.FailingSince.IsZero() {
		w.mu.status.FailingSince = time.Now()
	}

	since := time.Since(w.mu.status.FailingSince)
	w.mu.status.Unavailable = errors.Is(err, event.ErrUnavailable)
	w.mu.Unlock()
	w.state(s, err.Error())
	if attempt == 0 || attempt%3 == 0 && since > w.r.cfg.RetryMax {
		w.log.Warn("the sink failed; trying again", "error", err, "attempt", attempt+1,
			"failing_for", since.Round(time.Millisecond).String())
	}
}

// backoff waits before another attempt, with exponentially growing pauses and jitter.
func (r *Runner) backoff(ctx context.Context, attempt int) error {
	return backoff.Wait(ctx, r.cfg.RetryMin, r.cfg.RetryMax, attempt)
}
