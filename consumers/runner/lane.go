package runner

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

// lane applies the batches of some partitions, in rounds: each round takes what all of them have queued. A Joint sink
// has one lane for all its partitions, any other sink one for each. It has a goroutine while it has partitions.
type lane struct {
	r    *Runner
	wake chan struct{} // cap 1: a partition has records, or must be given back

	// The following fields belong to the goroutine. stored is when the last round ended, flushed when the checkpoints
	// of outcomes were last added to one, and confirmed when the last confirmation began.
	stored, flushed, confirmed time.Time
	merge                      merge
	// ctx ends when a partition must be given back immediately, which abandons the round.
	ctx context.Context

	mu struct {
		sync.Mutex
		workers []*worker
		running bool
		cancel  context.CancelFunc // of ctx
	}
}

const (
	// quiet is how long a lane must have had nothing to do before it confirms its transactions, and confirmWithin how
	// long a busy one may put that off.
	quiet         = time.Second
	confirmWithin = 10 * time.Second
	// backlog is the number of events from which partitions are worth a transaction each, in parallel.
	backlog = 2000
)

func newLane(r *Runner) *lane { return &lane{r: r, wake: make(chan struct{}, 1)} }

func (l *lane) signal() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// add lends an open partition to the lane, until it is sent on w.back.
func (l *lane) add(w *worker) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.workers = append(l.mu.workers, w)
	slices.SortFunc(l.mu.workers, func(a, b *worker) int { return a.p.compare(b.p) })
	l.signal()
	if !l.mu.running {
		l.mu.running = true
		l.r.lanes.Go(l.run)
	}
}

// abandon ends the current round.
func (l *lane) abandon() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.cancel != nil {
		l.mu.cancel()
	}
}

// current gives back the partitions that are leaving, and appends the others to into. If there are none, the goroutine
// must end.
func (l *lane) current(into []*worker) []*worker {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ctx == nil || l.ctx.Err() != nil {
		l.ctx, l.mu.cancel = context.WithCancel(context.Background())
	}

	l.mu.workers = slices.DeleteFunc(l.mu.workers, func(w *worker) bool {
		why := w.leaving()
		if why != nil {
			w.back <- why
		}

		return why != nil
	})
	l.mu.running = len(l.mu.workers) > 0
	return append(into, l.mu.workers...)
}

func (l *lane) run() {
	l.stored, l.confirmed = time.Now(), time.Now()
	for workers := l.current(nil); len(workers) > 0; workers = l.current(workers[:0]) {
		round, idle := l.plan(workers, time.Now())
		if len(round) > 0 {
			if l.r.cfg.Ordered {
				l.applyInOrder(round, workers)
			} else {
				l.apply(round)
			}

			l.stored = time.Now()
		} else if idle > 0 {
			select {
			case <-l.wake:
			case <-time.After(idle):
			}
		}
	}
}

// plan drafts the batches of the next round, and returns their partitions. If there are none, it returns how long to
// wait.
func (l *lane) plan(workers []*worker, now time.Time) (round []*worker, idle time.Duration) {
	idle = min(l.r.cfg.DeadLetterPollInterval, quiet)
	var free, retrying []*worker
	for _, w := range workers {
		switch wait := w.retryAt.Sub(now); {
		case wait > 0 && l.r.cfg.Ordered:
			return nil, wait
		case wait > 0:
			idle = min(idle, wait)
		case w.drafted:
			round = append(round, w)
		case w.loadRetries():
			retrying = append(retrying, w)
		default:
			free = append(free, w)
		}
	}

	for i, n := range l.retryCounts(retrying) {
		w := retrying[i]
		if n == 0 { // an ordered lane retries earlier events of other partitions first
			free = append(free, w)
			continue
		}

		w.draftRetries(n)
		round = append(round, w)
	}

	if l.r.cfg.Ordered && len(round) > 0 { // parked events are older than all others
		return l.tidy(round, free, now), 0
	}

	var rest []*worker
	for i, next := range l.windows(free) {
		if w := free[i]; w.draftRecords(next.records) {
			round = append(round, w)
		} else if rest = append(rest, w); len(next.records) > 0 || w.fatal != nil {
			idle = 0 // they were passed, and more may be queued
		}
	}

	return l.tidy(round, rest, now), idle
}

// windows returns the records that each partition may apply now.
func (l *lane) windows(workers []*worker) []window {
	all := make([]window, len(workers))
	for i, w := range workers {
		all[i] = w.peek()
	}

	if l.r.cfg.Ordered {
		l.limit(workers, all)
	}

	return all
}

// tidy adds to a round what nobody waits for, if it is due: the checkpoints after outcomes that left nothing to store,
// and confirmations. A confirmation is a batch that only compares the checkpoint, and waits for the disk. If the store
// has crashed and undone transactions, it fails with event.ErrFenced, and the partition is opened again. Otherwise only
// the next event would show that, and there may be none.
//
// An ordered lane cannot wait for that, because the next event may build on one that was undone in another partition.
// So each of its rounds also compares the checkpoint of a witness, a partition of the round before. A crash undoes the
// last transactions, so that one is enough.
func (l *lane) tidy(round, rest []*worker, now time.Time) []*worker {
	idle := len(round) == 0 && now.Sub(l.stored) >= quiet
	flush := idle || len(round) > 0 && now.Sub(l.flushed) >= quiet
	confirm := idle || len(round) > 0 && now.Sub(l.confirmed) >= confirmWithin
	if flush {
		l.flushed = now
	}
	if confirm {
		l.confirmed = now
	}

	for _, w := range rest {
		switch {
		case w.fatal != nil:
			continue
		case flush && w.position.CommandOffset != w.checkpoint.CommandOffset:
			w.begin().To = w.position
		case confirm && w.unconfirmed:
			w.begin()
		case w.witness && len(round) > 0:
			w.begin().CompareOnly = true
		default:
			continue
		}

		w.drafted, round = true, append(round, w)
	}

	return round
}

// apply stores the batches of a round: together, unless one of them fails, or they are large enough to be applied in
// parallel.
func (l *lane) apply(round []*worker) {
	size, failing := 0, false
	for _, w := range round {
		size = size + len(w.batch.Events)
		failing = failing || w.attempts > 0
	}

	if divisible := len(round) > 1; !divisible || size < backlog && !failing {
		began := time.Now()
		err := l.submit(round)
		if err == nil || !divisible || errors.Is(err, ErrHeld) {
			for _, w := range round {
				w.conclude(err, began)
			}

			return
		}
	}

	var each sync.WaitGroup
	for _, w := range round {
		each.Go(func() {
			began := time.Now()
			w.conclude(l.submit([]*worker{w}), began)
		})
	}

	each.Wait()
}

// applyInOrder stores the batches of a round together, or none of them.
func (l *lane) applyInOrder(round, all []*worker) {
	began := time.Now()
	err := l.submit(round)
	moved := slices.IndexFunc(round, func(w *worker) bool { return w.batch.From != w.batch.To })
	for _, w := range round {
		w.conclude(err, began)
		w.begin() // other partitions may have left the lane by the next attempt, so that is planned anew
	}

	for _, w := range all {
		if err == nil {
			w.witness = moved >= 0 && w == round[moved]
		} else if errors.Is(err, event.ErrFenced) { // any checkpoint may have gone back
			w.fatal = err
		} else if errors.Is(err, errThrottled) { // any partition may be part of the next round
			w.throttle()
		}
	}
}

// submit passes batches to the sink, as one step. It parks the events that the sink refuses, or returns
// errThrottled if there are too many.
func (l *lane) submit(round []*worker) error {
	steps := make([]Step, len(round))
	for i, w := range round {
		steps[i] = Step{w.session, &w.batch}
	}

	for attempt := 0; ; attempt++ {
		for _, w := range round {
			w.listUnparked()
		}

		var err error
		if len(steps) == 1 {
			err = steps[0].Session.Apply(l.ctx, steps[0].Batch)
		} else {
			err = l.r.cfg.Sink.(JointSink).ApplyAll(l.ctx, steps)
		}

		refusals := Rejections(err)
		switch {
		case err != nil && l.ctx.Err() != nil:
			return errAbandoned
		case len(refusals) == 0:
			return err
		case attempt > 0 && canThrottle(round):
			return errThrottled
		}

		if err := parkRefused(round, refusals); err != nil {
			return err
		}
	}
}
