package subscribers

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/consumers/subscribe"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/schemas"
)

const (
	// BatchRecords is how many events are handled before the progress is stored.
	BatchRecords = 100
	// maxConcurrentStreams is how many streams of a partition are handled at the same time.
	maxConcurrentStreams = 16
	// defaultTimeout limits a call of a handler if the subscriber sets no timeout.
	defaultTimeout = 30 * time.Second
	// gracePeriod is the longest time that a handler may take to return once its context has ended.
	gracePeriod = 3 * time.Second
)

// sink calls the subscriber's handlers, and then stores the progress in the embedded sink.
type sink struct {
	runner.Sink
	spec           subscribe.Spec
	handlerContext func(context.Context) context.Context
}

// Open implements runner.Sink.
func (s sink) Open(ctx context.Context, p runner.Partition) (runner.Session, error) {
	stored, err := s.Sink.Open(ctx, p)
	if err != nil {
		return nil, err
	}

	return &session{Session: stored, spec: s.spec, handlerContext: s.handlerContext, handled: map[int64]bool{}}, nil
}

// session calls the subscriber's handlers for the events of one partition.
type session struct {
	runner.Session
	spec           subscribe.Spec
	handlerContext func(context.Context) context.Context

	mu sync.Mutex
	// handled contains the offsets of events that were handled, but whose progress is not stored yet, because other
	// events of their batch failed.
	handled map[int64]bool
}

// Apply implements runner.Session.
func (s *session) Apply(ctx context.Context, batch *runner.Batch) error {
	streams := map[event.StreamKey][]*event.Recorded{}
	for i := range batch.Events {
		e := &batch.Events[i]
		streams[e.Key()] = append(streams[e.Key()], e)
	}

	var calls errgroup.Group // without a context: one failure does not end the calls for other streams
	calls.SetLimit(maxConcurrentStreams)
	var rejections []error // guarded by s.mu
	for _, events := range streams {
		calls.Go(func() error {
			err := s.handleAll(ctx, events)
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

// handleAll handles the events of one stream in order, up to the first failure.
func (s *session) handleAll(ctx context.Context, events []*event.Recorded) error {
	for _, e := range events {
		if err := s.handle(ctx, e); err != nil {
			return err
		}
	}

	return nil
}

// handle calls the handlers for the event's type, unless an earlier attempt has handled the event. A handler's
// subscribe.DeadLetterError dead-letters the event. After any other error, the runner retries the batch.
func (s *session) handle(ctx context.Context, recorded *event.Recorded) error {
	body, ok := recorded.Body.(proto.Message)
	s.mu.Lock()
	isHandled := s.handled[recorded.Offset]
	s.mu.Unlock()
	if !ok || isHandled {
		return nil
	}

	for _, handler := range s.spec.On {
		if handler.Event != schemas.Name(body) {
			continue
		}
		if ctx.Err() != nil { // the partition is being given up
			return ctx.Err()
		}

		handlerCtx := principal.WithTenant(s.handlerContext(ctx), recorded.Tenant)
		timeout := cmp.Or(s.spec.Timeout, defaultTimeout)
		err := callWithTimeout(handlerCtx, timeout, handler, recorded)
		var deadLetter *subscribe.DeadLetterError
		switch {
		case errors.As(err, &deadLetter):
			return runner.Reject(recorded, deadLetter.Err)
		case err != nil:
			return fmt.Errorf("%w: the subscriber %s, for event %s of %s: %w",
				event.ErrUnavailable, s.spec.Name, recorded.ID(), recorded.Aggregate, err)
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.handled[recorded.Offset] = true
	return nil
}

// callWithTimeout calls a handler with a timeout. If the handler does not return within the grace period after the
// timeout, the event is dead-lettered instead of retried. Each retry would leak another goroutine, and the partition's
// other streams would wait forever.
func callWithTimeout(
	ctx context.Context,
	timeout time.Duration,
	handler subscribe.Handler,
	recorded *event.Recorded,
) error {
	callCtx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	copied := *recorded // the batch's memory is reused, and the handler may outlive it
	copied.Data = bytes.Clone(recorded.Data)
	done := make(chan error, 1)
	go func() { done <- call(callCtx, handler, &copied) }()
	select {
	case err := <-done:
		return err
	case <-callCtx.Done():
	}

	grace := time.NewTimer(min(gracePeriod, timeout))
	defer grace.Stop()
	select {
	case err := <-done:
		if err != nil && ctx.Err() == nil {
			err = fmt.Errorf("it took longer than its timeout of %v: %w", timeout, err)
		}

		return err
	case <-grace.C:
	}

	if ctx.Err() != nil {
		return ctx.Err()
	}

	return subscribe.DeadLetter(
		fmt.Errorf("the function did not return after its timeout of %v; it must end when its context does", timeout))
}

// call calls a handler. A panic dead-letters the event.
func call(ctx context.Context, handler subscribe.Handler, e *event.Recorded) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = subscribe.DeadLetter(fmt.Errorf("the function panicked: %v", v))
		}
	}()
	return handler.Call(ctx, e)
}
