package engine

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound/internal/store"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

const (
	// drainTimeout is how long the attempts in progress may continue when the process stops.
	drainTimeout = 5 * time.Second
	// releaseTimeout limits the release of the lease. Without a release, the lease expires.
	releaseTimeout = 2 * time.Second
	// maxRenewInterval is the longest time between two renewals of the lease, which also publish the current problem.
	maxRenewInterval = time.Second
	// The pause after a failed step doubles from the minimum to the maximum.
	minErrorPause = 100 * time.Millisecond
	maxErrorPause = 2 * time.Second
)

// session is the time during which this process has the lease.
type session struct {
	*Engine
	lease *store.Lease
	// stopping is closed when no further records should be started.
	stopping <-chan struct{}
	// abort cancels all work of the session.
	abort context.CancelFunc
	// stored signals the dispatcher that the intake has stored jobs.
	stored chan struct{}
	// changed signals publishProgress that the stored state has changed.
	changed chan struct{}
	// verified is closed when the intake has found no reason to doubt the stored state. It sets lastLoss before.
	verified chan struct{}
	lastLoss int64
	// markedAt is when keepMarker last wrote the marker. Only publishProgress uses it.
	markedAt time.Time
	// hasTopic is true while the stored progress is known to belong to the topic that has the name now.
	hasTopic atomic.Bool
}

// runSession processes the topic until ctx ends or the lease is lost. When ctx ends, the attempts in progress get some
// time to finish, so that the next owner need not repeat them.
func (e *Engine) runSession(ctx context.Context, lease *store.Lease) {
	work, abort := context.WithCancel(context.WithoutCancel(ctx))
	defer abort()

	s := &session{
		Engine:   e,
		lease:    lease,
		stopping: ctx.Done(),
		abort:    abort,
		stored:   make(chan struct{}, 1),
		changed:  make(chan struct{}, 1),
		verified: make(chan struct{}),
	}
	e.cfg.Log.Info("reading an inbound topic", "topic", e.cfg.Topic)

	var loops, helpers sync.WaitGroup
	loops.Go(func() { s.runIntake(work) })
	loops.Go(func() { s.runJobs(work) })
	helpers.Go(func() { s.renewLease(work) })
	helpers.Go(func() { s.publishStatus(work) })
	helpers.Go(func() { s.publishProgress(work) })
	helpers.Go(func() { s.watchLog(work) })
	helpers.Go(func() { s.limitDrain(work) })
	loops.Wait()
	abort()
	helpers.Wait()

	e.problems.clear()
	s.publishLast(ctx)
	e.release(ctx, lease)
}

func (s *session) isStopping() bool {
	select {
	case <-s.stopping:
		return true
	default:
		return false
	}
}

// pause waits for the duration d, or until the session stops.
func (s *session) pause(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-s.stopping:
	case <-ctx.Done():
	}
}

// check records the result of a step, and aborts the session if the lease is lost.
func (s *session) check(ctx context.Context, a activity, err error) {
	switch {
	case errors.Is(err, wire.ErrFenced), lacksTables(err):
		s.abort()
	case ctx.Err() == nil:
		s.problems.report(a, err)
	}
}

func (s *session) limitDrain(ctx context.Context) {
	select {
	case <-s.stopping:
		_ = backoff.Sleep(ctx, drainTimeout) // it ends early if the loops have finished
		s.abort()
	case <-ctx.Done():
	}
}

// renewLease keeps the lease. If the lease may have expired, it aborts the session, because another process that can
// reach PostgreSQL may have taken over.
func (s *session) renewLease(ctx context.Context) {
	expiry := time.Now().Add(s.cfg.LeaseDuration)
	for backoff.Sleep(ctx, min(maxRenewInterval, s.cfg.LeaseDuration/4)) == nil {
		began := time.Now()
		renewCtx, cancel := context.WithDeadline(ctx, expiry)
		err := s.lease.Renew(renewCtx, s.Problem())
		cancel()
		s.check(ctx, leasing, err)

		if err == nil {
			expiry = began.Add(s.cfg.LeaseDuration)
		} else if time.Now().After(expiry) {
			s.abort()
		}
	}
}
