package jobqueue

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

const (
	// drainTimeout is how long the calls in progress may continue when the shard is given up, unless that is for a
	// pause. It also limits each of the last transactions.
	drainTimeout = 3 * time.Second
	// runningLease is how long a call counts as running after its process has last confirmed that.
	runningLease = 10 * time.Second
)

// Stop ends the dispatcher, and waits until its shard can get another owner.
//
// In a pause, the calls in progress are not canceled, because the other system would still carry them out. Stop marks
// their jobs as running instead. Until the calls have ended, these jobs are not attempted, and Summary.HasCalls is
// true.
func (d *Dispatcher) Stop() {
	d.cancel()
	<-d.stopped
}

// drain lets the calls in progress end, and stores their results, so that the next owner need not repeat them.
func (d *Dispatcher) drain(cancelCalls context.CancelFunc) {
	d.awaitCalls(time.After(drainTimeout))
	isPaused := d.cfg.IsPaused != nil && d.cfg.IsPaused()
	if len(d.running) > 0 && isPaused {
		_ = d.storeRunning() // outlastPause repeats this, and reports the error
		close(d.stopped)
		d.outlastPause()
		return
	}

	defer close(d.stopped)
	cancelCalls()
	d.awaitCalls(nil)
	if len(d.attempts) > 0 {
		ctx, cancel := context.WithTimeout(context.Background(), drainTimeout)
		defer cancel()
		_, _, _ = d.exchange(ctx, demand{}) // after an error, the next owner repeats the calls
	}
}

// awaitCalls collects results until no call is running, or until a timeout, which may be nil.
func (d *Dispatcher) awaitCalls(timeout <-chan time.Time) {
	for len(d.running) > 0 {
		select {
		case result := <-d.ended:
			d.addResult(result)
		case <-timeout:
			return
		}
	}
}

func (d *Dispatcher) outlastPause() {
	for len(d.running)+len(d.attempts) > 0 {
		d.awaitCalls(time.After(time.Second))
		err := d.storeRunning()
		if err == nil {
			continue
		}

		d.cfg.Log.Warn("cannot store the state of the calls that have outlasted a pause", "error", err)
		if backoff.Sleep(d.queue.lifetime, time.Second) != nil {
			d.awaitCalls(nil)
			return
		}
	}
}

// storeRunning stores the results, and marks the jobs of the other calls as running. It need not own the shard, because
// nobody else attempts these jobs, and no seek or drop is permitted meanwhile.
func (d *Dispatcher) storeRunning() error {
	ctx, cancel := context.WithTimeout(context.Background(), drainTimeout)
	defer cancel()

	shard := d.cfg.Shard
	var ids []string
	for _, running := range d.running {
		ids = append(ids, shard.idOf(&running.Row))
	}

	var statements pgx.Batch
	shard.lock(&statements)
	shard.store(&statements, d.attempts, d.queue.Now())
	shard.queue(&statements,
		`UPDATE {meta}.job_queue SET running_until = now() + make_interval(secs => $2) WHERE id = ANY ($1)`,
		ids, runningLease.Seconds())
	if err := Send(ctx, d.queue.db, &statements); err != nil {
		return err
	}

	d.markStored()
	return nil
}
