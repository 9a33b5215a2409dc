package engine

import (
	"context"
	"errors"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound/internal/store"
	"github.com/cqrsflow/cqrsflow/consumers/internal/jobqueue"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

const (
	// jobAttempts is the number of concurrent attempts at jobs, and jobHandlers that of their calls of the handler.
	jobAttempts = 512
	jobHandlers = 16
	// failedRetriesPerSecond leaves most of the processor's time to new commands.
	failedRetriesPerSecond = 500
	// problemInterval is how often the problem of the dispatcher is read.
	problemInterval = 500 * time.Millisecond
)

// runJobs attempts the records that are not done, until the session stops.
func (s *session) runJobs(ctx context.Context) {
	// In an older state of the store, records wait that have been processed since.
	select {
	case <-s.verified:
	case <-s.stopping:
	case <-ctx.Done():
	}

	for ctx.Err() == nil && !s.isStopping() {
		s.check(ctx, retrying, s.dispatch(ctx))
		s.pause(ctx, maxErrorPause)
	}
}

// dispatch runs a dispatcher until the session stops. It returns an error if the dispatcher cannot start.
func (s *session) dispatch(ctx context.Context) error {
	slots := make(chan struct{}, jobHandlers)
	dispatcher, err := s.cfg.Queue.Dispatch(ctx, jobqueue.Config{
		Shard: s.cfg.Store.Shard(),
		Policy: jobqueue.Policy{
			RetryFor:               s.cfg.RetryFor,
			Concurrency:            jobAttempts,
			FailedRetriesPerSecond: failedRetriesPerSecond,
		},
		Attempt:  func(ctx context.Context, job *jobs.Row) jobs.Result { return s.attemptJob(ctx, job, slots) },
		Transact: s.lease.Transact,
		Check:    s.cfg.CheckPause,
		IsPaused: s.cfg.IsPaused,
		OnStored: s.onStored,
		Log:      s.cfg.Log,
	})
	if err != nil {
		return err
	}
	defer dispatcher.Stop()

	for {
		s.problems.report(retrying, dispatcher.Problem())
		select {
		case <-s.stored:
			dispatcher.Wake()
		case <-time.After(problemInterval):
		case <-s.stopping:
			return nil
		case <-ctx.Done():
			return nil
		}
	}
}

func (s *session) attemptJob(ctx context.Context, job *jobs.Row, slots chan struct{}) jobs.Result {
	record, err := store.RecordOf(job)
	if err != nil {
		return jobs.Result{Verdict: jobs.Permanent, Err: err}
	}

	attempted := s.attempt(ctx, &record, slots, nil)
	if attempted.verdict.isDone() {
		s.count(job.Partition, job.Offset, attempted.verdict)
	}

	return attempted.applyTo(job)
}

func (s *session) onStored(job jobs.Row, verdict jobs.Verdict) {
	if job.State == jobs.Dead {
		s.count(job.Partition, job.Offset, dead)
	}
	if job.State == jobs.Dead || verdict.IsDone() {
		s.notifyChanged()
	}
}

// applyTo adds the command of an attempt to the record's job, and returns the result for that job.
func (r result) applyTo(job *jobs.Row) jobs.Result {
	job.NeedsReview = job.NeedsReview || r.needsReview
	if r.command.CommandID != "" {
		job.Log = r.command.Log
		job.Stream = r.command.Stream
		job.Type = r.command.Type
		job.CommandID = r.command.CommandID
	}

	// If a handler that hangs returns after all, nobody sends its command. So that must not finish the job.
	reason := r.reason
	if _, hangs := errors.AsType[*usercode.HangError](reason); hangs {
		reason = errors.New(reason.Error())
	}

	switch r.verdict {
	case waiting:
		if errors.Is(reason, wire.ErrReleaseMismatch) {
			return jobs.Result{Verdict: jobs.Unavailable, Err: reason}
		}

		return jobs.Result{Verdict: jobs.Failed, Err: reason}
	case dead:
		return jobs.Result{Verdict: jobs.Permanent, Err: reason}
	case undecided:
		return jobs.Result{Verdict: jobs.Unavailable, Err: consumers.RetryAfter(maxErrorPause, reason)}
	default:
		return jobs.Result{Verdict: jobs.Succeeded}
	}
}
