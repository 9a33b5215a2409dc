package subscribers

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/usercode"
	"github.com/cqrsflow/cqrsflow/internal/engine/pgstore"
	"github.com/cqrsflow/cqrsflow/internal/engine/runner"
)

// directSession is the session of a subscriber without RetryFor. It calls the handlers for the events of a batch, and
// then stores the progress in the embedded session.
type directSession struct {
	runner.Session
	subscriber *Subscriber

	mu sync.Mutex
	// handled contains the offsets of events that were handled, but whose progress is not stored yet, because other
	// events of their batch failed.
	handled map[int64]bool
}

var _ runner.OnceSession = (*directSession)(nil)

// Start implements runner.OnceSession. Another release of the subscriber may have left waiting events.
func (s *directSession) Start(ctx context.Context) error {
	return pgstore.QueueOf(s.Session).Dissolve(ctx)
}

// Backlog implements runner.OnceSession.
func (s *directSession) Backlog() runner.Backlog { return runner.Backlog{} }

// DeadLetters implements runner.Session.
func (s *directSession) DeadLetters(ctx context.Context) ([]runner.DeadLetter, error) {
	return readDeadLetters(ctx, s.Session)
}

// readDeadLetters returns the dead letters that belong to the checkpoint of a session. After a failover, PostgreSQL can
// have those of an earlier checkpoint. The runner would then tell the consumer group that no dead letter is lost.
func readDeadLetters(ctx context.Context, stored runner.Session) ([]runner.DeadLetter, error) {
	letters, err := stored.DeadLetters(ctx)
	if err != nil {
		return nil, err
	}

	checkpoint, _ := stored.Checkpoint()
	return letters, pgstore.QueueOf(stored).CheckProgress(ctx, checkpoint.Next)
}

// Unhandled implements runner.OnceSession.
func (s *directSession) Unhandled(ctx context.Context) (runner.Unhandled, error) {
	return pgstore.QueueOf(s.Session).Unhandled(ctx)
}

// Apply implements runner.Session.
func (s *directSession) Apply(ctx context.Context, batch *runner.Batch) error {
	streams := map[event.StreamKey][]*event.Recorded{}
	for i := range batch.Events {
		e := &batch.Events[i]
		streams[e.Key()] = append(streams[e.Key()], e)
	}

	var calls errgroup.Group // without a context: one failure does not end the calls for other streams
	calls.SetLimit(s.subscriber.concurrency())
	var rejections []error // guarded by s.mu
	for _, events := range streams {
		calls.Go(func() error {
			err := s.handleAll(ctx, batch, events)
			if !errors.As(err, new(*runner.RejectionError)) {
				return err
			}

			s.mu.Lock()
			defer s.mu.Unlock()
			rejections = append(rejections, err)
			return nil
		})
	}

	err := calls.Wait()

	// All rejections are returned, and take priority over other errors, so that no rejected event is handled again.
	if len(rejections) > 0 {
		return errors.Join(rejections...)
	}
	if err != nil {
		return err
	}

	if err := s.Session.Apply(ctx, batch); err != nil {
		return err
	}

	// Forget only the events of this batch. An earlier, larger attempt may have handled further events, and these must
	// not be handled again.
	for i := range batch.Events {
		delete(s.handled, batch.Events[i].Offset)
	}

	return nil
}

// handleAll handles the events of one stream in order, up to the first failure. It leaves out the events that an
// earlier attempt has handled. After an error that is no rejection, the runner retries the batch.
func (s *directSession) handleAll(ctx context.Context, batch *runner.Batch, events []*event.Recorded) error {
	for _, e := range events {
		s.mu.Lock()
		isHandled := s.handled[e.Offset]
		s.mu.Unlock()
		if isHandled {
			continue
		}

		err := s.subscriber.handle(ctx, pgstore.QueueOf(s.Session), batch.From.Seek, e)
		if isDone(err) {
			err = nil
		}

		if usercode.ResultOf(err) == usercode.DeadLetter {
			// That includes a handler that hangs, because each retry would leave another goroutine behind.
			return runner.Reject(e, err)
		}
		if err != nil {
			return fmt.Errorf("%w: the subscriber %s, for event %s of %s: %w",
				event.ErrUnavailable, s.subscriber.Name, e.ID(), e.Aggregate, err)
		}

		s.mu.Lock()
		s.handled[e.Offset] = true
		s.mu.Unlock()
	}

	return nil
}
