package runner

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

// draft is a partition's next batch, and the information that is needed to advance past it.
type draft struct {
	batch Batch
	// recordCount is how many records of the queue the batch covers.
	recordCount int
	// foreignCount is how many of these records cqrsflow did not write.
	foreignCount int
	// retryCount is how many of the worker's retries the batch covers.
	retryCount int
	// newlyBlocked contains the streams that the batch dead-letters, with the offset of their first dead letter.
	newlyBlocked map[event.StreamKey]int64
	// removals becomes Batch.RemoveDeadLetters.
	removals map[event.StreamKey][]int64
	// hadRejection reports whether the sink has rejected an event of the batch.
	hadRejection bool
	// haltErr is the reason why the partition cannot continue after the batch, or nil.
	haltErr error
}

// attempts records a worker's unsuccessful attempts since its last success.
type attempts struct {
	// failures counts the errors, and holds counts how often the sink has returned ErrHeld.
	failures, holds int
	// notBefore is the earliest time for the next attempt.
	notBefore time.Time
}

// resetDraft drops the last batch, and returns an empty batch at the checkpoint.
func (w *worker) resetDraft() *Batch {
	b := &w.batch
	clear(b.Events)
	clear(b.Outcomes)
	clear(b.AddDeadLetters)
	clear(b.Gaps)
	clear(w.newlyBlocked)
	clear(w.removals)

	partition := w.partition
	partition.TopicID = w.topicID
	*b = Batch{
		Partition:         partition,
		From:              w.checkpoint,
		To:                w.checkpoint,
		Events:            b.Events[:0],
		Outcomes:          b.Outcomes[:0],
		AddDeadLetters:    b.AddDeadLetters[:0],
		RemoveDeadLetters: b.RemoveDeadLetters[:0],
		Gaps:              b.Gaps,
	}

	w.recordCount = 0
	w.foreignCount = 0
	w.retryCount = 0
	w.hadRejection = false
	w.haltErr = nil
	return b
}

// draftCheckpoint drafts a batch that only moves the checkpoint to the position.
func (w *worker) draftCheckpoint() {
	b := w.resetDraft()
	b.To = w.position
	w.becomeDrafted()
}

// draftConfirmation drafts a batch that compares the checkpoint and makes it durable.
func (w *worker) draftConfirmation() {
	w.resetDraft()
	w.becomeDrafted()
}

// draftComparison drafts a batch that only compares the checkpoint.
func (w *worker) draftComparison() {
	b := w.resetDraft()
	b.CompareOnly = true
	w.becomeDrafted()
}

// copyRemovalsToBatch sets Batch.RemoveDeadLetters.
func (w *worker) copyRemovalsToBatch() {
	all := w.batch.RemoveDeadLetters[:0]
	for _, offsets := range w.removals {
		all = append(all, offsets...)
	}

	slices.Sort(all)
	w.batch.RemoveDeadLetters = all
}

// minHeldPause and maxHeldPause limit the pause before a batch is tried again after ErrHeld.
const (
	minHeldPause = 10 * time.Millisecond
	maxHeldPause = time.Second
)

// handleResult handles the result of an attempt to apply the batch. A batch is never skipped. After an error, the batch
// is tried again, or the partition is opened again or stops.
func (w *worker) handleResult(err error, began time.Time) {
	switch {
	case err == nil:
		w.addSpans(&w.batch, began)
		w.finishBatch(&w.batch, time.Since(began))
	case errors.Is(err, event.ErrFenced), errors.Is(err, event.ErrCorrupt):
		w.becomeFailed(err)
	case errors.Is(err, errThrottled):
		w.throttle()
	case errors.Is(err, ErrHeld):
		pause := backoff.Pause(minHeldPause, maxHeldPause, w.attempts.holds)
		w.attempts.notBefore = time.Now().Add(pause)
		w.attempts.holds++
	case !errors.Is(err, errAbandoned):
		w.retryLater(err)
	}
}

// finishBatch updates the worker after the sink has stored the batch.
func (w *worker) finishBatch(b *Batch, took time.Duration) {
	for _, letter := range b.AddDeadLetters {
		w.deadLetters.add(letter)
	}

	for stream, offsets := range w.removals {
		w.deadLetters.remove(stream, offsets)
	}

	w.checkpoint = b.To
	w.onBatchStored(b)

	cfg := &w.runner.cfg
	progress := Progress{
		Projection:  cfg.Name,
		Version:     cfg.Version,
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

	w.recordSuccess()

	w.mu.Lock()
	status := &w.mu.status
	status.Checkpoint.TopicID = b.To.TopicID
	status.Checkpoint.CommandOffset = b.To.CommandOffset
	status.DeadLetteredStreams = w.deadLetters.blockedStreams
	status.AppliedThrough = w.lastRecorded
	status.Applied += int64(len(b.Events) + len(b.Outcomes))
	w.mu.Unlock()

	w.advance()
	if cfg.OnBatch != nil {
		cfg.OnBatch(progress)
	}
}

// advance moves past the records of a batch that has been applied or has nothing to store.
func (w *worker) advance() {
	// A batch of retries ends at the checkpoint, which may be before records that were skipped.
	if w.batch.To.Next >= w.position.Next {
		w.position = w.batch.To
	}

	w.mu.Lock()
	status := &w.mu.status
	status.Checkpoint.Next = max(status.Checkpoint.Next, w.position.Next)
	status.Foreign += int64(w.foreignCount)
	next := status.Checkpoint.Next
	w.mu.Unlock()

	w.runner.commits.mark(w.partition, next)
	w.consume(w.recordCount)
	w.consumeRetries(w.retryCount)
	w.growBatchLimit()

	haltErr := w.haltErr
	w.becomeIdle()
	if haltErr != nil {
		w.becomeFailed(haltErr)
	}
}

// retryLater records a failure, and sets the time of the next attempt.
func (w *worker) retryLater(err error) {
	failingFor := w.recordFailure(err)
	w.becomeRetrying(err)
	w.logFailure(err, w.attempts.failures, failingFor)

	pause := backoff.Pause(w.runner.cfg.RetryMin, w.runner.cfg.RetryMax, w.attempts.failures)
	w.attempts.notBefore = time.Now().Add(pause)
	w.attempts.failures++
}

// recordSuccess resets the counts of attempts, and leaves the state Retrying.
func (w *worker) recordSuccess() {
	if w.attempts.failures > 0 {
		w.log.Info("the store is available again")
		w.becomeLive()
	}

	w.attempts.failures = 0
	w.attempts.holds = 0
}

// recordFailure records a failure of the sink in the status, and returns how long the sink has been failing.
func (w *worker) recordFailure(err error) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()

	if w.mu.status.FailingSince.IsZero() {
		w.mu.status.FailingSince = time.Now()
	}

	w.mu.status.Unavailable = errors.Is(err, event.ErrUnavailable)
	return time.Since(w.mu.status.FailingSince)
}

// logFailure logs the first failure, and then about one failure every thirty seconds.
func (w *worker) logFailure(err error, attempt int, failingFor time.Duration) {
	const attemptsPerLogLine = 3
	reminderDue := attempt%attemptsPerLogLine == 0 && failingFor > w.runner.cfg.RetryMax
	if attempt == 0 || reminderDue {
		w.log.Warn("the sink failed; trying again", "error", err, "attempt", attempt+1,
			"failing_for", failingFor.Round(time.Millisecond).String())
	}
}

// waitBeforeRetry waits before another attempt, with exponentially growing pauses and jitter.
func (r *Runner) waitBeforeRetry(ctx context.Context, attempt int) error {
	return backoff.Wait(ctx, r.cfg.RetryMin, r.cfg.RetryMax, attempt)
}
