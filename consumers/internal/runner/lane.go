package runner

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// lane applies the batches of a set of partitions. Each iteration takes the records that these partitions have queued.
// A JointSink has one lane for all its partitions, and any other sink has one lane for each partition. A lane has a
// goroutine while it has partitions.
//
// A worker lends its partition to the lane. The lane "returns" the partition to the worker's goroutine when the
// partition is revoked or its session fails.
type lane struct {
	runner *Runner
	// wake signals that a partition has records or must be returned. Its capacity is 1.
	wake chan struct{}

	// The following fields belong to the goroutine.
	lastApplied   time.Time // when the last attempt to apply batches ended
	lastFlushed   time.Time // when the checkpoints of outcomes were last added to an iteration
	lastConfirmed time.Time // when the last confirmation began
	lastRechecked time.Time // when the durable checkpoints were last confirmed again
	// watermark is used only if the runner is ordered. See merge.go.
	watermark watermark
	// ctx ends when a partition must be returned immediately, which abandons the iteration.
	ctx context.Context

	mu struct {
		sync.Mutex
		workers      []*worker
		hasGoroutine bool
		cancel       context.CancelFunc // ends ctx
	}
}

const (
	// quietPeriod is how long a lane must have been idle before it confirms that its checkpoints are on disk. See
	// addHousekeeping.
	quietPeriod = time.Second
	// maxConfirmDelay is how long a busy lane may postpone the confirmation.
	maxConfirmDelay = 10 * time.Second
	// recheckInterval is the time between two confirmations of a checkpoint that is durable.
	recheckInterval = 10 * time.Second
	// minParallelEvents is the size of a large iteration. With at least this many events, or two full batches, the
	// partitions are applied in parallel, each in a separate transaction.
	minParallelEvents = 2000
	// maxFillDelay is how long after an iteration a lane may wait for full batches. See Config.Coalesces.
	maxFillDelay = 250 * time.Millisecond
)

func newLane(r *Runner) *lane { return &lane{runner: r, wake: make(chan struct{}, 1)} }

// signal ends the lane's current or next wait.
func (l *lane) signal() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// add lends an open partition to the lane. The lane returns the partition by sending on w.returned.
func (l *lane) add(w *worker) {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.mu.workers = append(l.mu.workers, w)
	slices.SortFunc(l.mu.workers, func(a, b *worker) int { return comparePartitions(a.partition, b.partition) })
	l.signal()

	if !l.mu.hasGoroutine {
		l.mu.hasGoroutine = true
		l.runner.lanes.Go(l.run)
	}
}

// abandon ends the current iteration.
func (l *lane) abandon() {
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.mu.cancel != nil {
		l.mu.cancel()
	}
}

// run is the lane's goroutine. It ends when the last partition has been returned.
func (l *lane) run() {
	l.lastApplied = time.Now()
	l.lastConfirmed = time.Now()
	l.lastRechecked = time.Now()

	var workers []*worker
	for {
		workers = l.returnLeavingWorkers(workers[:0])
		if len(workers) == 0 {
			return
		}

		drafted, wait := l.plan(workers, time.Now())
		switch {
		case len(drafted) > 0:
			l.applyDrafted(drafted, workers)
		case wait > 0:
			select {
			case <-l.wake:
			case <-time.After(wait):
			}
		}
	}
}

// applyDrafted passes the drafted batches to the sink. all contains every worker of the lane.
func (l *lane) applyDrafted(drafted, all []*worker) {
	// A subscriber's handlers have timeouts. A read model's function cannot be left behind with its transaction, so a
	// hang can only be reported.
	if !l.runner.cfg.Once {
		reason := "a batch does not end; " + stallCauses(l.runner.cfg.Sink)
		setApplying(drafted, stall{since: time.Now(), reason: reason})
		defer setApplying(drafted, stall{})
	}

	if l.runner.cfg.Ordered {
		l.applyInOrder(drafted, all)
	} else {
		l.apply(drafted)
	}

	l.lastApplied = time.Now()
}

func setApplying(workers []*worker, applying stall) {
	for _, w := range workers {
		w.mu.Lock()
		w.mu.applying = applying
		w.mu.Unlock()
	}
}

// returnLeavingWorkers gives the partitions that must leave the lane back to their workers' goroutines. It appends the
// remaining workers to buffer. If no worker remains, the lane's goroutine must end without using the lane again,
// because add may already start a new goroutine.
func (l *lane) returnLeavingWorkers(buffer []*worker) []*worker {
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.ctx == nil || l.ctx.Err() != nil {
		l.ctx, l.mu.cancel = context.WithCancel(context.Background())
	}

	l.mu.workers = slices.DeleteFunc(l.mu.workers, func(w *worker) bool {
		reason := w.reasonToLeave()
		if reason == nil {
			return false
		}

		w.returned <- reason
		return true
	})
	l.mu.hasGoroutine = len(l.mu.workers) > 0
	return append(buffer, l.mu.workers...)
}

// plan drafts the batches of the next iteration, and returns their workers. If there are none, wait is how long the
// lane may wait.
func (l *lane) plan(workers []*worker, now time.Time) (drafted []*worker, wait time.Duration) {
	fillDelay := maxFillDelay - now.Sub(l.lastApplied)
	if l.runner.cfg.Coalesces && fillDelay > 0 && slices.ContainsFunc(workers, (*worker).isFilling) {
		return nil, fillDelay
	}

	ordered := l.runner.cfg.Ordered
	wait = min(l.runner.cfg.DeadLetterPollInterval, quietPeriod)

	// A missing partition may have to retry earlier events.
	mayRetry := !ordered || l.hasAllPartitions(workers)

	var available, withRetries []*worker
	hasNewRetries := false
	for _, w := range workers {
		if pause := w.attempts.notBefore.Sub(now); pause > 0 {
			if ordered {
				return nil, pause
			}

			wait = min(wait, pause)
			continue
		}

		w.checkRetries()
		wasPolling := w.state.deadLetterMode == modePolling
		switch {
		case w.state.phase == phaseDrafted:
			drafted = append(drafted, w)
		case mayRetry && w.loadRetries():
			withRetries = append(withRetries, w)
			hasNewRetries = hasNewRetries || wasPolling
		default:
			available = append(available, w)
		}
	}

	// The operator may also have marked earlier events, in partitions whose polls are not due yet.
	if ordered && hasNewRetries {
		for _, w := range available {
			w.requestPoll()
		}

		return nil, 0
	}

	counts := l.retryCounts(withRetries)
	withoutKeys := l.decrypt(withRetries, func(i int) []*kgo.Record { return withRetries[i].retryRecords(counts[i]) })
	if ordered && len(withoutKeys) > 0 {
		return nil, 0 // the next plan waits for the workers' pause
	}

	for i, count := range counts {
		w := withRetries[i]
		if slices.Contains(withoutKeys, w) {
			wait = 0
			continue
		}

		if count == 0 { // an ordered lane retries earlier events of other partitions first
			available = append(available, w)
			continue
		}

		w.draftRetries(count)
		drafted = append(drafted, w)
	}

	if ordered && len(drafted) > 0 { // retries go first, because they are older than all queued events
		return l.addHousekeeping(drafted, available, now), 0
	}

	windows := l.windows(available)
	withoutKeys = l.decrypt(available, func(i int) []*kgo.Record { return windows[i].records })
	if ordered && len(withoutKeys) > 0 {
		return nil, 0
	}

	eachWindow(windows, func(i int) {
		if !slices.Contains(withoutKeys, available[i]) {
			available[i].draftRecords(windows[i].records)
		}
	})

	var withoutBatch []*worker
	for i, next := range windows {
		w := available[i]
		if slices.Contains(withoutKeys, w) {
			wait = 0
			continue
		}

		if w.state.phase == phaseDrafted {
			drafted = append(drafted, w)
			continue
		}

		withoutBatch = append(withoutBatch, w)
		if len(next.records) > 0 || w.state.phase == phaseFailed {
			wait = 0 // more records may follow the skipped ones, or the partition must be returned
		}
	}

	return l.addHousekeeping(drafted, withoutBatch, now), wait
}

// windows returns the records that each partition may apply now.
func (l *lane) windows(workers []*worker) []window {
	windows := make([]window, len(workers))
	for i, w := range workers {
		windows[i] = w.peek()
	}

	if l.runner.cfg.Ordered {
		l.limitToWatermark(workers, windows)
	}

	return windows
}

// addHousekeeping drafts overdue checkpoint writes and durability checks for the workers without a batch, and appends
// these workers to drafted.
//
// A checkpoint write is needed after outcomes were skipped, because skipping does not store the checkpoint. A
// confirmation is a batch that only compares the checkpoint and waits for the disk. If the store has crashed and undone
// transactions, the confirmation fails with wire.ErrFenced, and the partition is opened again. Without confirmations,
// only the next event would reveal the crash, and there may be no next event. A failover to a standby can also
// undo a checkpoint that was on disk, so confirmations are repeated.
//
// An ordered lane cannot wait for a confirmation, because the next event may depend on an event that was undone in
// another partition. Each of its iterations therefore also compares the checkpoint of a witness, which is one of the
// partitions whose checkpoints the previous iteration has moved. A crash always undoes the latest transactions first.
// So if the witness's checkpoint is intact, all earlier checkpoints are intact, too.
func (l *lane) addHousekeeping(drafted, withoutBatch []*worker, now time.Time) []*worker {
	isBusy := len(drafted) > 0
	isQuiet := !isBusy && now.Sub(l.lastApplied) >= quietPeriod

	flushDue := isQuiet || (isBusy && now.Sub(l.lastFlushed) >= quietPeriod)
	if flushDue {
		l.lastFlushed = now
	}

	confirmDue := isQuiet || (isBusy && now.Sub(l.lastConfirmed) >= maxConfirmDelay)
	if confirmDue {
		l.lastConfirmed = now
	}

	recheckDue := confirmDue && now.Sub(l.lastRechecked) >= recheckInterval
	if recheckDue {
		l.lastRechecked = now
	}

	for _, w := range withoutBatch {
		switch {
		case w.state.phase == phaseFailed:
			continue
		case flushDue && w.position.CommandOffset != w.checkpoint.CommandOffset:
			w.draftCheckpoint()
		case confirmDue && w.state.needsConfirmation(recheckDue):
			w.draftConfirmation()
		case w.state.durability == checkpointWitness && len(drafted) > 0:
			w.draftComparison()
		default:
			continue
		}

		drafted = append(drafted, w)
	}

	return drafted
}

// apply stores the batches of an iteration. It stores them together, unless one of them fails or they are large enough
// to be applied in parallel.
func (l *lane) apply(drafted []*worker) {
	events := 0
	anyFailing := false
	for _, w := range drafted {
		events += len(w.batch.Events)
		anyFailing = anyFailing || w.attempts.failures > 0
	}

	canSplit := len(drafted) > 1
	isLarge := events >= min(minParallelEvents, 2*l.runner.cfg.BatchRecords)
	if canSplit && (isLarge || anyFailing) {
		l.applySeparately(drafted)
		return
	}

	began := time.Now()
	err := l.submit(drafted)
	if err != nil && canSplit && !errors.Is(err, ErrHeld) {
		l.applySeparately(drafted) // so that the error affects only the partition that caused it
		return
	}

	for _, w := range drafted {
		w.handleResult(err, began)
	}
}

// applySeparately stores each batch in a separate step, in parallel.
func (l *lane) applySeparately(drafted []*worker) {
	var wg sync.WaitGroup
	for _, w := range drafted {
		wg.Go(func() {
			began := time.Now()
			err := l.submit([]*worker{w})
			w.handleResult(err, began)
		})
	}

	wg.Wait()
}

// applyInOrder stores either all batches of an iteration or none of them. all contains every worker of the lane,
// including those without a batch.
func (l *lane) applyInOrder(drafted, all []*worker) {
	began := time.Now()
	err := l.submit(drafted)
	// The first partition whose checkpoint moves becomes the next witness. See addHousekeeping.
	firstMoved := slices.IndexFunc(drafted, func(w *worker) bool { return w.batch.From != w.batch.To })
	for _, w := range drafted {
		w.handleResult(err, began)
		w.becomeIdle() // other partitions may leave the lane before the next attempt, so it is planned again
	}

	switch {
	case err == nil:
		for _, w := range all {
			w.stopBeingWitness()
		}

		if firstMoved >= 0 {
			drafted[firstMoved].becomeWitness()
		}
	case errors.Is(err, wire.ErrFenced): // any checkpoint may have been undone
		for _, w := range all {
			w.becomeFailed(err)
		}
	case errors.Is(err, errThrottled): // any partition may be part of the next iteration
		for _, w := range all {
			w.throttle()
		}
	}
}

// submit passes batches to the sink in one step. It dead-letters the events that the sink rejects, or returns
// errThrottled if there are too many.
func (l *lane) submit(drafted []*worker) error {
	steps := make([]Step, len(drafted))
	for i, w := range drafted {
		steps[i] = Step{Session: w.session, Batch: &w.batch}
	}

	for attempt := 0; ; attempt++ {
		for _, w := range drafted {
			w.copyRemovalsToBatch()
		}

		var err error
		if len(steps) == 1 {
			err = steps[0].Session.Apply(l.ctx, steps[0].Batch)
		} else {
			err = l.runner.cfg.Sink.(JointSink).ApplyAll(l.ctx, steps)
		}

		rejections := Rejections(err)
		switch {
		case err != nil && l.ctx.Err() != nil:
			return errAbandoned
		case err == nil:
			return nil
		case len(rejections) == 0:
			return redactFailure(drafted, err)
		case attempt > 0 && canThrottle(drafted):
			return errThrottled
		}

		if err := deadLetterRejected(drafted, rejections); err != nil {
			return err
		}

		// An operator may have dropped an event during the attempt. Its worker's batch is then submitted empty.
		for _, w := range drafted {
			w.checkRetries()
		}
	}
}
