package scheduler

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/base/redact"
	"github.com/cqrsflow/cqrsflow/internal/base/usercode"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgschema"
)

// The causes for which the context of a run ends, besides errLeaseLost.
var (
	errStopping = errors.New("the process is stopping")
	errSkipped  = errors.New("an operator has skipped the occurrence")
	errTimeout  = errors.New("the run has exceeded its timeout")
)

// errRestarted fails a run that has returned nil. A crash can lose the most recent rows of the read models, so the run
// may have missed streams although it had waited for its input.
var errRestarted = errors.New("PostgreSQL has restarted or failed over during the run")

// Run runs the occurrences of a job until ctx ends. It does not return while the job's function is running.
func (s *Scheduler) Run(ctx context.Context, job Job) {
	wasFailing := false
	for ctx.Err() == nil {
		claimed, err := s.poll(ctx, job)
		if err != nil && !wasFailing && ctx.Err() == nil {
			s.cfg.Logger.Warn("a schedule cannot be read; trying again", "schedule", job.Name, "error", err)
		}

		if err != nil {
			s.metrics.problems.Store(job.Name, err.Error())
		}

		wasFailing = err != nil
		if claimed == nil {
			_ = backoff.Sleep(ctx, s.timing.poll) // the loop checks ctx
			continue
		}

		claimed.finish(ctx, claimed.execute(ctx))
	}
}

// run is one attempt at an occurrence, for which this process has the lease.
type run struct {
	*Scheduler
	job Job
	// token identifies the lease. leasedAt is a time of this process from before the lease began.
	token    string
	leasedAt time.Time
	at       time.Time
	attempt  int
	log      *slog.Logger
	// deadline is the end of the job's timeout. It is nil until the job's function is called.
	deadline atomic.Pointer[time.Time]
	// incarnation is the result of pgschema.Incarnation from before the run waited for its input.
	incarnation string
}

// poll returns the run that this process must execute now, or nil.
func (s *Scheduler) poll(ctx context.Context, job Job) (*run, error) {
	// The lease must not be taken without this process knowing, so a stop does not interrupt the statement.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.timing.statement)
	defer cancel()

	token := rand.Text()
	began := time.Now()
	current, err := s.store.update(ctx, job.Name, func(st *state, now clocks) error {
		if err := s.store.catchUp(ctx, job, st, now); err != nil {
			return err
		}

		offered := lease{token: token, owner: s.cfg.Owner, until: now.database.Add(s.timing.lease)}
		st.poll(job.Calendar, now, offered, s.timing.retryPause)
		return nil
	})
	if err != nil {
		return nil, err
	}

	s.metrics.observeRow(job, current)
	if current.lease.token != token {
		return nil, nil
	}

	return &run{
		Scheduler: s,
		job:       job,
		token:     token,
		leasedAt:  began,
		at:        current.lease.at,
		attempt:   current.attempts,
		log:       s.cfg.Logger.With("schedule", job.Name, "at", current.lease.at, "attempt", current.attempts),
	}, nil
}

// execute calls the job's function, keeps the lease until the function has returned, and returns its error. ctx ends
// when the process stops.
func (r *run) execute(ctx context.Context) error {
	runCtx, cancelRun := context.WithCancelCause(context.WithoutCancel(ctx))
	defer cancelRun(nil)

	// The timer is independent of the renewals, so that it also fires while a renewal hangs.
	expiry := time.AfterFunc(r.safeTimeLeft(r.leasedAt), func() { cancelRun(errLeaseLost) })
	defer expiry.Stop()
	renewals := time.NewTicker(r.timing.renew)
	defer renewals.Stop()

	returned := usercode.Go(func() error { return r.call(runCtx) })

	stopping := ctx.Done()
	var graceOver <-chan time.Time
	for {
		select {
		case err := <-returned:
			return err
		case <-stopping:
			stopping = nil
			graceOver = time.After(r.timing.stopGrace)
		case <-graceOver:
			cancelRun(errStopping)
		case <-renewals.C:
			began := time.Now()
			err := r.renew(runCtx)
			switch {
			case err == nil:
				expiry.Reset(r.safeTimeLeft(began))
			case errors.Is(err, errSkipped), errors.Is(err, errLeaseLost):
				cancelRun(err)
			case ctx.Err() != nil && runCtx.Err() != nil:
				renewals.Stop() // the process has stopped without the run, and has closed its connections
			default:
				r.log.Warn("the lease of a schedule cannot be renewed; trying again", "error", err)
			}
		}
	}
}

// safeTimeLeft returns how long the run may continue, if its lease was taken or renewed after the given time.
func (r *run) safeTimeLeft(leasedAt time.Time) time.Duration {
	return r.timing.lease - r.timing.margin - time.Since(leasedAt)
}

// call waits for the job's input, and then calls the job's function. If its context has ended, the error wraps the
// cause, even if the function has returned nil, because the function may have left its work unfinished.
func (r *run) call(ctx context.Context) error {
	r.log.Info("a scheduled run begins")
	began := time.Now()
	err := r.awaitInput(ctx)
	if err == nil {
		deadline := time.Now().Add(r.job.Timeout)
		r.deadline.Store(&deadline)

		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadlineCause(ctx, deadline, errTimeout)
		defer cancel()
		err = usercode.Catch(func() error { return r.job.Run(ctx, r.at) })
	}

	err = redact.Error(err)
	took := time.Since(began)
	if ctx.Err() != nil {
		err = fmt.Errorf("%w, after %v: %w", context.Cause(ctx), took.Round(time.Millisecond), cmp.Or(err, ctx.Err()))
	}

	result := "succeeded"
	switch {
	case err == nil:
		r.log.Info("a scheduled run has succeeded", "took", took)
	case errors.Is(err, errStopping), errors.Is(err, errSkipped):
		result = "canceled"
		r.log.Warn("a scheduled run was canceled", "error", err)
	default:
		result = "failed"
		r.log.Error("a scheduled run has failed, and will be repeated", "error", err, usercode.Stack(err))
	}

	r.metrics.runs.WithLabelValues(r.job.Name, result).Observe(took.Seconds())
	return err
}

// awaitInput records the incarnation of PostgreSQL, and then waits for the job's input.
func (r *run) awaitInput(ctx context.Context) (err error) {
	r.incarnation, err = pgschema.Incarnation(ctx, r.cfg.Pool)
	if err != nil {
		return err
	}

	return r.job.AwaitInput(ctx)
}

// renew extends the lease. It does so even after runCtx has ended, because no other run may begin until the function
// has returned. The error is errSkipped if the lease was renewed, but the run is no longer wanted.
func (r *run) renew(runCtx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(runCtx), r.timing.statement)
	defer cancel()

	deadline := r.deadline.Load()
	hangs := deadline != nil && time.Since(*deadline) > r.timing.renew
	current, err := r.store.update(ctx, r.job.Name, func(st *state, now clocks) error {
		if hangs {
			st.lastError = fmt.Sprintf("the run has exceeded its timeout of %v, and ignores its context; restart the "+
				"process %s", r.job.Timeout, r.cfg.Owner)
		}

		return st.renew(r.token, now.database.Add(r.timing.lease))
	})
	if err != nil {
		return err
	}

	r.metrics.observeRow(r.job, current)
	if current.lease.at.IsZero() {
		return errSkipped
	}

	return nil
}

// finish records the result of the run, and releases the lease. While the database is unavailable, it tries again until
// ctx ends, because the occurrence would otherwise be repeated.
func (r *run) finish(ctx context.Context, runErr error) {
	for {
		err := r.record(ctx, runErr)
		if err == nil {
			return
		}

		if errors.Is(err, errLeaseLost) || backoff.Sleep(ctx, r.timing.poll) != nil {
			r.log.Warn("the result of a scheduled run cannot be recorded, so the run may be repeated", "error", err)
			return
		}
	}
}

// record makes one attempt to store the result of the run, even if ctx has ended.
func (r *run) record(ctx context.Context, runErr error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.timing.statement)
	defer cancel()

	if runErr == nil {
		incarnation, err := pgschema.Incarnation(ctx, r.cfg.Pool)
		if err != nil {
			return err
		}

		if incarnation != r.incarnation {
			runErr = errRestarted
			r.log.Warn("a scheduled run will be repeated", "error", runErr)
		}
	}

	pause := r.timing.retryPause(r.attempt)
	_, err := r.store.update(ctx, r.job.Name, func(st *state, now clocks) error {
		return st.finish(r.token, runErr, now.app.Add(pause))
	})
	return err
}
