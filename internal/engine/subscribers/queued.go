package subscribers

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/usercode"
	"github.com/cqrsflow/cqrsflow/internal/engine/pgstore"
	"github.com/cqrsflow/cqrsflow/internal/engine/runner"
)

const (
	// defaultMaxWaiting is the default of subscriber.Spec.MaxWaiting.
	defaultMaxWaiting = 100_000
	// maxReportedKeys limits the failing keys that a partition reports, because each of them is a time series.
	maxReportedKeys = 10
	// maxKeyBytes is how much of a key is stored as text. digestMark separates that text from the digest of the key.
	maxKeyBytes = 200
	digestMark  = "#sha256:"
)

// queuedSession is the session of a subscriber with RetryFor. It stores the events of a batch as waiting events,
// together with the checkpoint. Its dispatcher calls the handlers.
type queuedSession struct {
	runner.Session
	subscriber *Subscriber
	partition  runner.Partition
	// now and dispatcher are nil until Start has succeeded.
	now        func() time.Time
	dispatcher *dispatcher
	// backlog can only be too large, because the dispatcher adds no events.
	backlog runner.Backlog
}

var _ runner.OnceSession = (*queuedSession)(nil)

// Start implements runner.OnceSession.
func (s *queuedSession) Start(ctx context.Context) error {
	// The stored times outlive this process, so they follow PostgreSQL's clock. Otherwise, a machine whose clock is an
	// hour ahead would postpone retries by an hour, or give up too early.
	queue := pgstore.QueueOf(s.Session)
	databaseTime, err := queue.Now(ctx)
	if err != nil {
		return err
	}

	readAt := time.Now()
	s.now = func() time.Time { return s.subscriber.TimeAt(databaseTime.Add(time.Since(readAt))) }
	checkpoint, _ := s.Checkpoint()
	s.dispatcher = startDispatcher(s.subscriber, queue, s.partition, checkpoint.Seek, s.now)
	return nil
}

// Close implements runner.Session.
func (s *queuedSession) Close() error {
	if s.dispatcher != nil {
		s.dispatcher.stop()
	}

	return s.Session.Close()
}

// Backlog implements runner.OnceSession.
func (s *queuedSession) Backlog() runner.Backlog {
	backlog := s.backlog
	if s.dispatcher != nil {
		backlog.Problem = s.dispatcher.problem()
	}

	return backlog
}

// Unhandled implements runner.OnceSession.
func (s *queuedSession) Unhandled(ctx context.Context) (runner.Unhandled, error) {
	return pgstore.QueueOf(s.Session).Unhandled(ctx)
}

// DeadLetters implements runner.Session. It counts the waiting events first, so an event that becomes a dead letter in
// the meantime is not missed.
func (s *queuedSession) DeadLetters(ctx context.Context) ([]runner.DeadLetter, error) {
	backlog, err := pgstore.QueueOf(s.Session).Backlog(ctx)
	if err != nil {
		return nil, err
	}

	if backlog.Events > 0 {
		// A batch whose Apply has failed may have been stored. The dispatcher then does not know of its events.
		if s.dispatcher != nil {
			s.dispatcher.signal()
		}

		backlog.FailingKeys, err = pgstore.QueueOf(s.Session).FailingKeys(ctx, maxReportedKeys)
		if err != nil {
			return nil, err
		}
	}

	letters, err := readDeadLetters(ctx, s.Session)
	if err == nil {
		s.backlog = backlog
	}

	return letters, err
}

// Apply implements runner.Session.
func (s *queuedSession) Apply(ctx context.Context, batch *runner.Batch) error {
	if len(batch.Events) == 0 {
		return s.Session.Apply(ctx, batch)
	}

	if err := s.checkRoom(ctx); err != nil {
		return err
	}

	waiting, err := s.waitingEventsOf(ctx, batch)
	if err != nil {
		return err
	}

	withWaiting := *batch
	withWaiting.Waiting = waiting
	if err := s.Session.Apply(ctx, &withWaiting); err != nil {
		return err
	}

	for _, e := range waiting {
		if s.backlog.Events == 0 || e.Offset < s.backlog.First {
			s.backlog.First = e.Offset
		}

		s.backlog.Events++
	}

	s.dispatcher.signal()
	return nil
}

// checkRoom returns an error that wraps runner.ErrHeld if no further event may wait. In a general outage, the events
// thus stay in Kafka, instead of being copied to PostgreSQL.
func (s *queuedSession) checkRoom(ctx context.Context) error {
	limit := cmp.Or(s.subscriber.MaxWaiting, defaultMaxWaiting)
	if s.backlog.Events < limit {
		return nil
	}

	current, err := pgstore.QueueOf(s.Session).Backlog(ctx)
	if err != nil || current.Events < limit {
		return err
	}

	return fmt.Errorf("%w: %d events are waiting, which is the subscriber's MaxWaiting", runner.ErrHeld, current.Events)
}

// waitingEventsOf returns the events of a batch in the form in which they are stored, or the rejections of those that
// cannot wait.
func (s *queuedSession) waitingEventsOf(ctx context.Context, batch *runner.Batch) ([]runner.WaitingEvent, error) {
	var waiting []runner.WaitingEvent
	var rejections []error
	now := s.now()
	for i := range batch.Events {
		e := &batch.Events[i]
		if e.Body == nil { // The application no longer uses the event's type.
			continue
		}

		key, err := s.keyOf(ctx, *e)
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if err != nil {
			rejections = append(rejections, runner.Reject(e, err))
			continue
		}

		waiting = append(waiting, runner.WaitingEvent{
			Offset: e.Offset,
			Stream: e.Key(),
			Key:    key,
			Record: marshalRecord(batch.RecordAt(e.Offset)),
			Since:  now,
		})
	}

	return waiting, errors.Join(rejections...)
}

// keyOf returns the key of an event. Keys are separate for each tenant.
func (s *queuedSession) keyOf(ctx context.Context, e event.Recorded) (string, error) {
	if e.Erased && !s.subscriber.AcceptErased {
		return "", errErased
	}
	if s.subscriber.RetryKey == nil {
		return string(e.Key()), nil
	}

	key, err := usercode.Call(ctx, cmp.Or(s.subscriber.Timeout, defaultTimeout), func(context.Context) (string, error) {
		return s.subscriber.RetryKey(&e), nil
	})
	switch {
	case err != nil:
		s.subscriber.Log.Error("the function Key of a subscriber has failed",
			"consumer", s.subscriber.Name, "event", e.ID(), "error", err, usercode.Stack(err))
		return "", fmt.Errorf("Key: %w", err) //nolint:staticcheck // Key is the name of a field
	case key == "":
		return string(e.Key()), nil
	case e.Tenant != "":
		key = e.Tenant + "/" + key
	}

	return storedKey(key), nil
}

// storedKey returns a key in a form that PostgreSQL can store and index. A key that is too long, or is not valid text,
// ends in its digest, so that different keys stay different. So does a key that imitates this form.
func storedKey(key string) string {
	readable := strings.ToValidUTF8(key[:min(len(key), maxKeyBytes)], "")
	readable = strings.ReplaceAll(readable, "\x00", "")
	if readable == key && !strings.Contains(key, digestMark) {
		return key
	}

	return fmt.Sprintf("%s%s%x", readable, digestMark, sha256.Sum256([]byte(key)))
}
