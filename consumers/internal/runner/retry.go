package runner

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

const (
	// maxRetriesPerBatch is the maximum number of dead letters that are retried in one batch.
	maxRetriesPerBatch = 500
	// lettersPerPollInterval limits the cost of polls, each of which reads all dead letters of a partition. With ten
	// times this number, there is a poll in every tenth interval.
	lettersPerPollInterval = 5000
	// retryReadTimeout limits the time for reading these dead letters and their records.
	retryReadTimeout = time.Minute
)

// ErrNoHandler is the reason why a consumer with effects keeps a dead letter that it does not want any more. After a
// rollback, the release that wants the event may come back.
var ErrNoHandler = errors.New("this release has no handler for the event: retry it with a release that has, or drop it")

// retry is a dead letter that is due to be retried.
type retry struct {
	readmodel.DeadLetter
	// rec is nil if the record has expired.
	rec *kgo.Record
}

// loadRetries looks for dead-lettered streams that an operator has marked, and reads their events from the log again.
// It reports whether w.retries is not empty. Retries are kept for later batches, because a throttled batch takes only a
// few of them.
func (w *worker) loadRetries() bool {
	if len(w.retries) > 0 {
		return true
	}

	isPolling := w.state.deadLetterMode == modePolling
	if isPolling && !w.isPollDue() {
		return false
	}

	ctx, cancel := w.retryReadContext()
	defer cancel()

	if isPolling && !w.reloadDeadLetters(ctx) {
		return false
	}

	w.readDueRetries(ctx)
	if len(w.retries) == 0 {
		w.becomePolling()
		return false
	}

	w.becomeDraining()
	return true
}

// checkRetries discards the retries that are in progress if an operator has dropped a dead letter since they were
// loaded. The worker would otherwise apply a dropped event, or repeat a failing batch with that event for ever.
//
// The store is read before each repetition of a failed or held attempt, and otherwise when a poll is due.
func (w *worker) checkRetries() {
	isRepetition := w.attempts.failures > 0 || w.attempts.holds > 0
	if w.state.deadLetterMode != modeDraining || (!isRepetition && !w.isPollDue()) {
		return
	}

	ctx, cancel := w.retryReadContext()
	defer cancel()

	previous := w.deadLetters
	switch {
	case !w.reloadDeadLetters(ctx):
		w.discardRetries()
		w.becomePolling() // the store keeps the marks, so a later poll finds these retries again
	case !w.deadLetters.containsAll(&previous):
		w.discardRetries()
		w.recordSuccess() // the failures may have been those of the dropped event
	}
}

// discardRetries forgets the retries that have been loaded, and their batch.
func (w *worker) discardRetries() {
	w.retries = nil
	w.becomeIdle()
}

// retryReadContext returns the context for reading dead letters and their records. It also ends when the lane abandons
// its iteration.
func (w *worker) retryReadContext() (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(w.serving, retryReadTimeout)
	stopCancel := context.AfterFunc(w.lane.ctx, cancel)
	return ctx, func() {
		stopCancel()
		cancel()
	}
}

// isPollDue reports whether the worker must read its dead letters from the store again.
func (w *worker) isPollDue() bool {
	mayChange := w.deadLetters.blockedStreams > 0 || w.backlog().MayChange
	interval := w.runner.cfg.DeadLetterPollInterval
	if w.state.deadLetterMode == modePolling { // a retry that is in progress must notice a drop soon
		interval *= time.Duration(max(1, w.deadLetters.loaded/lettersPerPollInterval))
	}

	return mayChange && time.Since(w.deadLettersRead) >= interval
}

// requestPoll ends the current poll interval.
func (w *worker) requestPoll() { w.deadLettersRead = time.Time{} }

// readDueRetries fills w.retries. After an error, w.retries remains empty.
func (w *worker) readDueRetries(ctx context.Context) {
	due := w.deadLetters.due(w.partition.Source, maxRetriesPerBatch)
	if len(due) == 0 {
		return
	}

	began := time.Now()
	retries, err := w.readRecords(ctx, due)
	switch {
	case err == nil:
		w.retries = retries
	case errors.Is(err, event.ErrCorrupt):
		w.becomeFailed(err)
	case w.serving.Err() == nil:
		w.log.Warn("cannot read dead-lettered events from the log", "error", err)
		// The failed read has blocked the lane's other partitions. Postpone the next poll by the same time, so that
		// they can make progress.
		w.deadLettersRead = time.Now().Add(time.Since(began))
	}
}

// consumeRetries removes the first n retries, which have been stored, and the retries of streams that were
// dead-lettered again.
func (w *worker) consumeRetries(n int) {
	if n == 0 {
		return
	}

	w.retries = slices.Delete(w.retries, 0, n)
	w.retries = slices.DeleteFunc(w.retries, func(r retry) bool {
		// A stream that has failed can be due again at once. Its next retry must begin with the failed event.
		_, hasFailed := w.newlyBlocked[r.Stream]
		return hasFailed || !w.deadLetters.byStream[r.Stream].isDue()
	})
}

// retryCounts returns how many retries each worker may put into its next batch. At least one count is positive.
//
// If the throttle postpones a retry in an ordered lane, all later retries of the other partitions are postponed, too,
// so that the order is kept.
func (l *lane) retryCounts(workers []*worker) []int {
	counts := make([]int, len(workers))
	for i, w := range workers {
		counts[i] = w.retriesWithinLimit()
	}

	if !l.runner.cfg.Ordered {
		return counts
	}

	times := make([][]time.Time, len(workers))
	firstPostponed := endOfTime
	for i, w := range workers {
		times[i] = w.retryTimes()
		if counts[i] < len(w.retries) {
			firstPostponed = earlier(firstPostponed, times[i][counts[i]])
		}
	}

	for i := range workers {
		for counts[i] > 0 && times[i][counts[i]-1].After(firstPostponed) {
			counts[i]--
		}
	}

	return counts
}

// retriesWithinLimit returns how many retries the throttle allows in the next batch. The result is at least 1.
func (w *worker) retriesWithinLimit() int {
	n := 1
	for ; n < len(w.retries); n++ {
		last := w.retries[n-1].rec
		if last != nil && w.isThrottledAt(n, last) {
			break
		}
	}

	return n
}

// retryTimes returns the times by which the retries are merged. The times do not decrease.
func (w *worker) retryTimes() []time.Time {
	times := make([]time.Time, len(w.retries))
	var latest time.Time
	for i, r := range w.retries {
		if r.rec != nil {
			at, _ := w.reader.peek(r.rec)
			latest = later(latest, at)
		}

		times[i] = latest
	}

	return times
}

// reloadDeadLetters reads the dead letters from the store, and reports whether that succeeded. A failure is only
// logged, because the next batch detects a store that is unavailable.
func (w *worker) reloadDeadLetters(ctx context.Context) bool {
	letters, err := w.session.DeadLetters(ctx)
	w.deadLettersRead = time.Now()
	if err != nil {
		if w.serving.Err() == nil {
			w.log.Warn("cannot read the dead letters from the store", "error", err)
		}

		return false
	}

	w.deadLetters.load(letters)
	if w.runner.cfg.Once {
		w.markProgress(w.position.Next)
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.status.DeadLetteredStreams = w.deadLetters.blockedStreams
	return true
}

// readRecords reads the records of dead letters from the log.
func (w *worker) readRecords(ctx context.Context, due []readmodel.DeadLetter) ([]retry, error) {
	available, expired, err := w.splitExpired(ctx, due)
	if err != nil {
		return nil, err
	}

	offsets := make([]int64, len(available))
	for i, letter := range available {
		offsets[i] = letter.Offset
	}

	records, err := partitionlog.At(ctx, w.runner.cfg.Client, w.partition.Topic, w.partition.Number, offsets)
	if err != nil {
		return nil, fmt.Errorf("read dead-lettered events: %w", err)
	}

	var retries []retry
	for _, letter := range expired {
		retries = append(retries, retry{DeadLetter: letter})
	}

	for i, rec := range records {
		retries = append(retries, retry{DeadLetter: available[i], rec: rec})
	}

	return retries, nil
}

// draftRetries drafts a batch from the first n retries. The batch's From and To are equal.
func (w *worker) draftRetries(n int) {
	batch := w.resetDraft()
	batch.IsRetry = true
	batch.Records = w.retryRecords(n)
	w.retryCount = n

	var retried []readmodel.DeadLetter
	for _, next := range w.retries[:n] {
		if next.rec == nil {
			w.removeDeadLetter(next.DeadLetter)
			continue
		}

		retried = append(retried, next.DeadLetter)
		if w.partition.Source == readmodel.Outcomes {
			w.retryOutcome(batch, next)
		} else {
			w.retryEvent(batch, next)
		}
	}

	w.carryRetryMarks(batch, retried)
	w.clearRetryMarks(batch)
	w.becomeDrafted()
}

// retryOutcome adds a dead-lettered outcome to the batch, or dead-letters it again.
func (w *worker) retryOutcome(batch *readmodel.Batch, due retry) {
	outcome, verdict, err := w.reader.parseOutcome(due.rec)
	switch verdict {
	case verdictApply:
		batch.Outcomes = append(batch.Outcomes, outcome)
		w.removeDeadLetter(due.DeadLetter)
	case verdictSkip:
		w.removeDeadLetter(due.DeadLetter)
	default:
		batch.AddDeadLetters = append(batch.AddDeadLetters, rejectedLetter(due.Stream, due.Offset, err, due.Attempts+1))
	}
}

// retryEvent adds a dead-lettered event to the batch, or dead-letters it again.
func (w *worker) retryEvent(batch *readmodel.Batch, due retry) {
	if firstOffset, blocked := w.newlyBlocked[due.Stream]; blocked {
		letter := blockedLetter(due.Stream, due.Offset, firstOffset)
		letter.Attempts = due.Attempts
		batch.AddDeadLetters = append(batch.AddDeadLetters, letter)
		return
	}

	batch.Events = extend(batch.Events)
	recorded := &batch.Events[len(batch.Events)-1]
	verdict, err := w.reader.parseEnvelope(due.rec, &recorded.Envelope)
	if verdict == verdictSkip || verdict == verdictForeign { // the current code does not want the event
		batch.Events = batch.Events[:len(batch.Events)-1]
		w.removeDeadLetter(due.DeadLetter)
		return
	}

	if verdict == verdictApply {
		err = w.reader.decodeBody(recorded)
	}

	if err != nil {
		batch.Events = batch.Events[:len(batch.Events)-1]
		w.newlyBlocked[due.Stream] = due.Offset
		batch.AddDeadLetters = append(batch.AddDeadLetters, rejectedLetter(due.Stream, due.Offset, err, due.Attempts+1))
		return
	}

	w.removeDeadLetter(due.DeadLetter)
	w.allowGapIfDropped(batch, due.Stream)
}

// removeDeadLetter makes the batch remove a dead letter from the store.
func (w *worker) removeDeadLetter(letter readmodel.DeadLetter) {
	w.removals[letter.Stream] = append(w.removals[letter.Stream], letter.Offset)
}

// splitExpired splits dead letters by whether the log still contains their records. Only outcomes expire.
func (w *worker) splitExpired(
	ctx context.Context, due []readmodel.DeadLetter,
) (available, expired []readmodel.DeadLetter, err error) {
	if w.partition.Source != readmodel.Outcomes {
		return due, nil, nil
	}

	starts, err := partitionlog.Starts(ctx, w.runner.kafka.adm, w.partition.Number, w.partition.Topic)
	if err != nil {
		return nil, nil, fmt.Errorf("read dead-lettered outcomes: %w", err)
	}

	start := starts[w.partition.Topic]
	expiredCount, _ := searchOffset(due, start)
	if expiredCount > 0 {
		w.log.Warn("dead-lettered outcomes expired before they could be retried; they are dropped",
			"count", expiredCount, "from", due[0].Offset, "start", start)
	}

	return due[expiredCount:], due[:expiredCount], nil
}

// carryRetryMarks sets DeadLetter.Retry on each stream's first dead letter that did not fit into this batch. The retry
// then continues there, even after a restart.
func (w *worker) carryRetryMarks(batch *readmodel.Batch, retried []readmodel.DeadLetter) {
	lastOffsets := map[event.StreamKey]int64{}
	for _, letter := range retried {
		lastOffsets[letter.Stream] = letter.Offset
	}

	for stream, lastOffset := range lastOffsets {
		letters := w.deadLetters.lettersOf(stream)
		i := slices.IndexFunc(letters, func(letter readmodel.DeadLetter) bool { return letter.Offset > lastOffset })
		if i >= 0 && !letters[i].Retry {
			next := letters[i]
			next.Retry = true
			batch.AddDeadLetters = append(batch.AddDeadLetters, next)
		}
	}
}
