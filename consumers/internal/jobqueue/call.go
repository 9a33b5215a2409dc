package jobqueue

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// callResult is a message from the goroutine of a call.
type callResult struct {
	job jobs.Row
	// result has no verdict if there is nothing to store.
	result  jobs.Result
	endedAt time.Time
	// hangs is true if the handler has not returned. Another callResult follows when it has.
	hangs bool
}

// outage is the failure of a job that waits without a limit.
type outage struct {
	input string
	err   error
	// until is a while after the job's next attempt.
	until time.Time
	// hangs is true until the handler has returned. There is no next attempt before that.
	hangs bool
}

func (o *outage) lastsAt(now time.Time) bool { return o.hangs || now.Before(o.until) }

// call attempts a job, and sends the results to d.ended.
func (d *Dispatcher) call(ctx context.Context, job jobs.Row) {
	result := d.cfg.Attempt(ctx, &job)
	if !result.Verdict.IsDone() && ctx.Err() != nil { // The call was interrupted, which says nothing about the job.
		d.ended <- callResult{job: job}
		return
	}

	hang, hangs := errors.AsType[*usercode.HangError](result.Err)
	d.ended <- callResult{job: job, result: result, endedAt: d.queue.Now(), hangs: hangs}
	if !hangs {
		return
	}

	// The job is not attempted again meanwhile, so handlers that ignore their contexts do not accumulate.
	var late jobs.Result
	select {
	case err := <-hang.Returned:
		if err == nil {
			late.Verdict = jobs.Succeeded
		} else if usercode.ResultOf(err) == usercode.Skipped {
			late.Verdict = jobs.Needless
		}
	case <-ctx.Done():
	}

	d.ended <- callResult{job: job, result: late, endedAt: d.queue.Now()}
}

// addResult keeps the result of a call for the next exchange.
func (d *Dispatcher) addResult(ended callResult) {
	if !ended.hangs {
		delete(d.running, ended.job.OrderKey)
		if last := d.outage.Load(); last != nil && last.hangs && last.input == ended.job.Input {
			d.outage.Store(nil)
		}
	}

	verdict := ended.result.Verdict
	if verdict == 0 {
		return
	}

	after := ended.job.After(ended.result, ended.endedAt, d.cfg.RetryFor)
	if verdict != jobs.Loaded { // The table has the record.
		after.Record = nil
	}
	if verdict == jobs.Continued {
		time.AfterFunc(jobs.ContinuePause, d.Wake)
	}
	if ended.job.Attempts > 0 && !after.RetryAt.IsZero() {
		d.failedRetries++
	}

	keyChange := d.health.Observe(ended.job, verdict, ended.endedAt)
	d.attempts = append(d.attempts, attempt{job: after, verdict: verdict, keyChange: keyChange, endedAt: ended.endedAt})
	d.observeOutage(after, ended)
}

func (d *Dispatcher) observeOutage(after jobs.Row, ended callResult) {
	result := ended.result
	hasNoLimit := result.Verdict == jobs.Unavailable || (result.Verdict == jobs.Failed && d.cfg.RetryFor == 0)
	if hasNoLimit {
		// Problems are logged, so they must not quote personal data.
		err := fmt.Errorf("the job %s waits without a limit, while others go on: %w",
			d.cfg.Shard.idOf(&after), usercode.RedactError(result.Err))
		d.outage.Store(&outage{
			input: after.Input, err: err, until: after.RetryAt.Add(2 * stepTimeout),
			hangs: ended.hangs,
		})
	} else if last := d.outage.Load(); last != nil && last.input == after.Input {
		d.outage.Store(nil)
	}
}
