package runner

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// draft is the batch that a worker will pass to the sink next. It also contains the information that the worker needs
// to move on once the batch is stored. To "draft" a batch means to fill this struct.
type draft struct {
	batch readmodel.Batch
	// recordCount is how many records of the queue the batch covers.
	recordCount int
	// foreignCount is how many of these records are foreign, which means that cqrsflow did not write them.
	foreignCount int
	// retryCount is how many of the worker's retries the batch covers.
	retryCount int
	// newlyBlocked contains the streams that the batch dead-letters, with the offset of their first dead letter.
	newlyBlocked map[event.StreamKey]int64
	// removals contains the offsets of the dead letters to remove, by stream. It becomes Batch.RemoveDeadLetters.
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

// resetDraft drops the last batch, and returns an empty batch at the checkpoint. The new batch reuses the memory of the
// last batch.
func (w *worker) resetDraft() *readmodel.Batch {
	batch := &w.batch
	clear(batch.Events)
	clear(batch.Outcomes)
	clear(batch.AddDeadLetters)
	clear(batch.Gaps)
	clear(w.newlyBlocked)
	clear(w.removals)

	// After a backlog, a small batch releases the memory that the large ones needed.
	const maxUnusedEvents = 5000
	if count := len(batch.Events); count > 0 && cap(batch.Events) > 2*count+maxUnusedEvents {
		batch.Events = nil
	}

	partition := w.partition
	partition.TopicID = w.topicID
	*batch = readmodel.Batch{
		Partition:         partition,
		From:              w.checkpoint,
		To:                w.checkpoint,
		Events:            batch.Events[:0],
		Outcomes:          batch.Outcomes[:0],
		AddDeadLetters:    batch.AddDeadLetters[:0],
		RemoveDeadLetters: batch.RemoveDeadLetters[:0],
		Gaps:              batch.Gaps,
	}

	w.recordCount = 0
	w.foreignCount = 0
	w.retryCount = 0
	w.hadRejection = false
	w.haltErr = nil
	return batch
}

// draftCheckpoint drafts a batch that only moves the stored checkpoint to w.position, past the skipped records.
func (w *worker) draftCheckpoint() {
	b := w.resetDraft()
	b.To = w.position
	w.becomeDrafted()
}

// draftConfirmation drafts an empty batch. The sink verifies that the store still contains the worker's checkpoint, and
// waits until that checkpoint is on disk.
func (w *worker) draftConfirmation() {
	w.resetDraft()
	w.becomeDrafted()
}

// draftComparison drafts an empty batch. The sink only verifies that the store still contains the worker's checkpoint.
func (w *worker) draftComparison() {
	b := w.resetDraft()
	b.CompareOnly = true
	w.becomeDrafted()
}

// copyRemovalsToBatch sets Batch.RemoveDeadLetters to the sorted offsets in w.removals.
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
	case errors.Is(err, wire.ErrFenced), errors.Is(err, event.ErrCorrupt):
		w.becomeFailed(err)
	case errors.Is(err, errThrottled):
		w.throttle()
	case errors.Is(err, ErrHeld):
		pause := backoff.Pause(minHeldPause, maxHeldPause, w.attempts.holds)
		w.attempts.notBefore = time.Now().Add(pause)
		w.attempts.holds++
		w.recordHold(err)
		w.shortenHeldBatch(err)
	case !errors.Is(err, errAbandoned):
		w.retryLater(err)
	}
}

// holdsBeforeShortening is the number of attempts after which a held batch is shortened. Most holds end sooner, and a
// shorter batch would then only cost a further request.
const holdsBeforeShortening = 6

// shortenHeldBatch drafts the batch again without the records that must wait, if err is a PartialHoldError.
func (w *worker) shortenHeldBatch(err error) {
	hold, isPartial := errors.AsType[PartialHoldError](err)
	if !isPartial || w.attempts.holds < holdsBeforeShortening || w.recordCount == 0 {
		return
	}

	records := w.batch.Records
	firstHeld := slices.IndexFunc(records, func(r *kgo.Record) bool { return r.Offset >= hold.From })
	if firstHeld > 0 {
		w.becomeIdle()
		w.draftRecords(records[:firstHeld])
	}
}

// finishBatch updates the worker after the sink has stored the batch.
func (w *worker) finishBatch(batch *readmodel.Batch, took time.Duration) {
	for _, letter := range batch.AddDeadLetters {
		w.deadLetters.add(letter)
	}

	for stream, offsets := range w.removals {
		w.deadLetters.remove(stream, offsets)
	}

	w.checkpoint = batch.To
	w.onBatchStored(batch)

	cfg := &w.runner.cfg
	progress := Progress{
		Consumer:    cfg.Name,
		Version:     cfg.Version,
		Partition:   batch.Partition,
		Events:      len(batch.Events),
		Outcomes:    len(batch.Outcomes),
		DeadLetters: len(batch.AddDeadLetters),
		Took:        took,
		Checkpoint:  batch.To,
	}
	if n := len(batch.Events); n > 0 {
		progress.RecordedTime = batch.Events[n-1].RecordedTime
	}

	if n := len(batch.Outcomes); n > 0 {
		progress.RecordedTime = batch.Outcomes[n-1].RecordedTime
	}

	w.recordSuccess()

	w.mu.Lock()
	status := &w.mu.status
	status.Checkpoint.TopicID = batch.To.TopicID
	status.Checkpoint.CommandOffset = batch.To.CommandOffset
	status.DeadLetteredStreams = w.deadLetters.blockedStreams
	status.AppliedThrough = w.lastRecorded
	status.Applied += int64(len(batch.Events) + len(batch.Outcomes))
	w.mu.Unlock()

	w.advance()
	if cfg.OnBatch != nil {
		cfg.OnBatch(progress)
	}
}

// advance moves past the records of a batch that has been applied or has nothing to store.
func (w *worker) advance() {
	// A batch of retries ends at the stored checkpoint. The position may be further ahead, because skipped records do
	// not move the checkpoint. The position must not move back in that case.
	if w.batch.To.Next >= w.position.Next {
		w.position = w.batch.To
	}

	w.mu.Lock()
	status := &w.mu.status
	hasMoved := w.position.Next > status.Checkpoint.Next
	status.Checkpoint.Next = max(status.Checkpoint.Next, w.position.Next)
	status.Foreign += int64(w.foreignCount)
	next := status.Checkpoint.Next
	w.mu.Unlock()

	if hasMoved || w.runner.cfg.Once { // With Once, the offset's metadata may have changed.
		w.markProgress(next)
	}

	w.consume(w.recordCount)
	w.consumeRetries(w.retryCount)
	w.growBatchLimit()

	w.reader.clearBodies = nil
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

	if w.attempts.holds > 0 {
		w.recordHold(nil)
	}

	w.attempts.failures = 0
	w.attempts.holds = 0
}

// recordHold records in the status why the sink holds the batch back, or that it no longer does.
func (w *worker) recordHold(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()

	switch {
	case err == nil:
		w.mu.held = stall{}
	case w.mu.held.since.IsZero():
		w.mu.held = stall{since: time.Now(), reason: err.Error()}
	}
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

// logFailure logs the first failure, and then every third failure. With the default RetryMax, that is about one log
// line in thirty seconds.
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
