package subscribers

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/internal/jobqueue"
	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// The defaults of subscriber.Spec. With keys, a few endpoints that hang leave room for the others, even before their
// calls have timed out.
const (
	defaultConcurrency      = 16
	defaultKeyedConcurrency = 64
	defaultKeyConcurrency   = 4
	defaultMaxWaiting       = 100_000
)

func (s *Subscriber) concurrency() int {
	if s.RetryKey == nil {
		return cmp.Or(s.Concurrency, defaultConcurrency)
	}

	return cmp.Or(s.Concurrency, max(defaultKeyedConcurrency, s.KeyConcurrency))
}

const (
	// maxReportedKeys limits the failing keys that a partition reports, because each of them is a time series.
	maxReportedKeys = 10
	// closeTimeout limits the last count of the jobs.
	closeTimeout = time.Second
)

// session stores the events of a batch as jobs, together with the checkpoint. Its dispatcher calls the handlers.
type session struct {
	runner.Session
	subscriber *Subscriber
	partition  readmodel.Partition
	// dispatcher is nil until Start has succeeded.
	dispatcher *jobqueue.Dispatcher
	// backlog includes the jobs that have been done since it was read.
	backlog runner.Backlog
	// next is an offset up to which all events have become jobs. The dispatcher reads it.
	next atomic.Int64
}

var _ runner.OnceSession = (*session)(nil)

// Start implements runner.OnceSession.
func (s *session) Start(ctx context.Context) (err error) {
	checkpoint, _ := s.Checkpoint()
	s.next.Store(checkpoint.Next)
	owner := postgres.OwnerOf(s.Session)
	s.dispatcher, err = s.subscriber.Queue.Dispatch(ctx, jobqueue.Config{
		Shard: owner.Shard(),
		Policy: jobqueue.Policy{
			RetryFor:       s.subscriber.RetryFor,
			Concurrency:    s.subscriber.concurrency(),
			KeyConcurrency: cmp.Or(s.subscriber.KeyConcurrency, defaultKeyConcurrency),
		},
		Attempt: func(ctx context.Context, job *jobs.Row) jobs.Result {
			return s.subscriber.attempt(ctx, s.partition, job)
		},
		Transact: func(ctx context.Context, statements *pgx.Batch, _ bool) error {
			return owner.Transact(ctx, statements, s.next.Load())
		},
		Check:    s.subscriber.CheckPause,
		IsPaused: s.subscriber.IsPaused,
		OnStored: s.subscriber.logFailure,
		Log:      s.subscriber.Log.With("consumer", s.subscriber.Name, "partition", s.partition.String()),
	})
	return err
}

// Close implements runner.Session.
func (s *session) Close() error {
	if s.dispatcher != nil {
		s.dispatcher.Stop()
		ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
		defer cancel()
		_ = s.readBacklog(ctx) // a backlog that is too large is safe
	}

	return s.Session.Close()
}

// Backlog implements runner.OnceSession.
func (s *session) Backlog() runner.Backlog {
	backlog := s.backlog
	if s.dispatcher == nil {
		return backlog
	}

	backlog.MayChange = backlog.Total() > 0 || s.dispatcher.HasJobs()
	if err := s.dispatcher.Problem(); err != nil && backlog.Total() > 0 {
		backlog.Problem = err.Error()
	}

	return backlog
}

// Unhandled implements runner.OnceSession.
func (s *session) Unhandled(ctx context.Context) (runner.Unhandled, error) {
	if err := s.subscriber.Queue.Sync(ctx); err != nil {
		return runner.Unhandled{}, err
	}

	return postgres.OwnerOf(s.Session).Unhandled(ctx)
}

// DeadLetters implements runner.OnceSession.
func (s *session) DeadLetters(ctx context.Context) ([]readmodel.DeadLetter, error) {
	return nil, s.readBacklog(ctx)
}

func (s *session) readBacklog(ctx context.Context) error {
	owner := postgres.OwnerOf(s.Session)
	checkpoint, _ := s.Checkpoint()
	summary, err := owner.Summary(ctx, checkpoint.Next)
	if err != nil {
		return err
	}

	s.backlog = runner.Backlog{Counts: summary.Counts, First: summary.First}
	if summary.Waiting > 0 {
		s.backlog.FailingKeys, err = s.subscriber.Queue.FailingKeysOf(ctx, owner.Shard(), maxReportedKeys)
	}

	return err
}

// Apply implements runner.Session.
func (s *session) Apply(ctx context.Context, batch *readmodel.Batch) error {
	if len(batch.Events) == 0 {
		return s.Session.Apply(ctx, batch)
	}

	if err := s.checkRoom(ctx); err != nil {
		return err
	}

	withJobs := *batch
	withJobs.Jobs = s.jobsOf(ctx, batch)
	if err := s.Session.Apply(ctx, &withJobs); err != nil {
		return err
	}

	if first := batch.Events[0].Offset; s.backlog.Total() == 0 || first < s.backlog.First {
		s.backlog.First = first
	}

	s.backlog.Waiting += len(batch.Events)
	s.next.Store(batch.To.Next)
	if s.dispatcher != nil { // A seek stores jobs without starting the session.
		s.dispatcher.Wake()
	}

	return nil
}

// checkRoom returns an error that wraps runner.ErrHeld if no further event may wait. In a general outage, the events
// thus stay in Kafka, instead of being copied to PostgreSQL.
func (s *session) checkRoom(ctx context.Context) error {
	limit := cmp.Or(s.subscriber.MaxWaiting, defaultMaxWaiting)
	if s.backlog.Waiting < limit {
		return nil
	}

	if err := s.readBacklog(ctx); err != nil || s.backlog.Waiting < limit {
		return err
	}

	return fmt.Errorf("%w: %d events are waiting, which is the subscriber's MaxWaiting",
		runner.ErrHeld, s.backlog.Waiting)
}

func (s *session) jobsOf(ctx context.Context, batch *readmodel.Batch) []jobs.Row {
	now := s.subscriber.Queue.Now()
	rows := make([]jobs.Row, len(batch.Events))
	for i := range batch.Events {
		e := &batch.Events[i]
		rows[i] = jobs.EventRow(s.subscriber.Name, jobs.SubjectOf(&e.Envelope), now)
		rows[i].ReadAgain = batch.From.Seek.IsReadAgain(e.Offset)

		// Without its key, the job gets no record. Its first attempt then finds the same error, and stores it.
		if e.Body != nil {
			_ = s.subscriber.complete(ctx, &rows[i], batch.RecordAt(e.Offset), e)
		}
	}

	return rows
}
