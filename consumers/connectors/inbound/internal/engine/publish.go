package engine

import (
	"context"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound/internal/store"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

// The pause between two copies of the progress is restFactor times as long as a copy takes, within these limits.
const (
	restFactor      = 9
	minPublishPause = 100 * time.Millisecond
	maxPublishPause = 2 * time.Second
)

// isVerified reports whether the session has found no reason to doubt the stored state.
func (s *session) isVerified() bool {
	select {
	case <-s.verified:
		return true
	default:
		return false
	}
}

// notifyChanged makes publishProgress copy the progress soon.
func (s *session) notifyChanged() {
	select {
	case s.changed <- struct{}{}:
	default:
	}
}

// publishProgress copies the progress to the consumer group after each change, and every statusInterval, until ctx
// ends. It runs beside the intake, so that records do not wait for it.
func (s *session) publishProgress(ctx context.Context) {
	for {
		select {
		case <-s.changed:
		case <-time.After(statusInterval):
		case <-ctx.Done():
			return
		}

		began := time.Now()
		s.check(ctx, publishing, s.publish(ctx))
		rest := min(max(minPublishPause, restFactor*time.Since(began)), maxPublishPause) // Counting many jobs is slow.
		if backoff.Sleep(ctx, rest) != nil {
			return
		}
	}
}

func (s *session) publish(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	if err := s.keepMarker(ctx); err != nil {
		return err
	}

	if s.isVerified() {
		return s.copyProgress(ctx)
	}

	// The group may be the only evidence of the progress, so it must not expire while the inbound waits.
	g, err := readGroup(ctx, s.cfg.Client, groupName(s.cfg.Prefix, s.cfg.Name))
	if err != nil {
		return err
	}

	return g.write(ctx, s.cfg.Client)
}

// publishLast copies the progress at the end of the session, even if ctx has ended.
func (s *session) publishLast(ctx context.Context) {
	if !s.isVerified() {
		return
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
	defer cancel()
	if err := s.copyProgress(ctx); err != nil {
		s.cfg.Log.Info("the last progress of an inbound topic was not copied to its consumer group", "error", err)
	}
}

// copyProgress writes the stored progress to the consumer group.
func (s *session) copyProgress(ctx context.Context) error {
	progress, err := s.lease.Progress(ctx)
	if err != nil || !s.hasTopic.Load() {
		return err
	}

	if err := s.lease.MarkVerified(ctx); err != nil {
		return err
	}

	return s.writeGroup(ctx, progress)
}

// CopyProgress writes the stored progress to the consumer group, as a session does after its start. A restore calls it,
// so that the progress survives if PostgreSQL is lost before that start. It does nothing if Check fails.
func (e *Engine) CopyProgress(ctx context.Context) error {
	if e.Check(ctx) != nil {
		return nil // The session reports the problem.
	}

	state, err := e.cfg.Store.State(ctx)
	if err != nil {
		return err
	}

	return e.writeGroup(ctx, state.Progress)
}

func (e *Engine) writeGroup(ctx context.Context, progress store.Progress) error {
	summary, err := e.cfg.Store.Summary(ctx)
	if err != nil {
		return err
	}

	copied := newGroup(groupName(e.cfg.Prefix, e.cfg.Name), e.cfg.Topic, progress, summary.Waiting, summary.Dead)
	return copied.write(ctx, e.cfg.Client)
}

// watchLog aborts the session if `cqrsflow recover` has run since the session was verified. That command does not
// need this role to be stopped.
func (s *session) watchLog(ctx context.Context) {
	for backoff.Sleep(ctx, watchLogInterval) == nil {
		if !s.isVerified() {
			continue
		}

		requestCtx, cancel := context.WithTimeout(ctx, requestTimeout)
		lastLoss, err := s.losses.lastLoss(requestCtx)
		cancel()
		if err == nil && lastLoss > s.lastLoss { // The intake reports an outage of Kafka.
			s.abort()
		}
	}
}

// watchLogInterval is shorter than the time that an operator needs to start the processors after a recovery.
const watchLogInterval = 2 * time.Second
