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
	// atOnce is how many streams of a partition are handled at the same time.
	atOnce = 16
	// BatchRecords is how many events are handled before the progress is stored.
	BatchRecords = 100
	// defaultTimeout is that of a call.
	defaultTimeout = 30 * time.Second
	// grace is the longest time that a function has to return once its context has ended.
	grace = 3 * time.Second
)

// sink calls the functions, and then stores the progress in another sink.
type sink struct {
	runner.Sink
	spec   subscribe.Spec
	within func(context.Context) context.Context
}

// Open implements runner.Sink.
func (s sink) Open(ctx context.Context, p runner.Partition) (runner.Session, error) {
	stored, err := s.Sink.Open(ctx, p)
	if err != nil {
		return nil, err
	}

	return &session{Session: stored, spec: s.spec, within: s.within, done: map[int64]bool{}}, nil
}

type session struct {
	runner.Session
	spec   subscribe.Spec
	within func(context.Context) context.Context

	mu sync.Mutex
	// done are the offsets of events that were handled, but not stored as such, because others of their batch failed.
	done map[int64]bool
}

// Apply implements runner.Session.
func (s *session) Apply(ctx context.Context, b *runner.Batch) error {
	streams := map[event.StreamKey][]*event.Recorded{}
	for i := range b.Events {
		e := &b.Events[i]
		streams[e.Key()] = append(streams[e.Key()], e)
	}

	var calls errgroup.Group // without a context: one failure does not end the calls for other streams
	calls.SetLimit(atOnce)
	var refusals []error // guarded by s.mu
	for _, events := range streams {
		calls.Go(func() error {
			err := s.handleAll(ctx, events)
			if !errors.As(err, new(*runner.RejectionError)) {
				return err
			}

			s.mu.Lock()
			defer s.mu.Unlock()
			refusals = append(refusals, err)
			return nil
		})
	}

	err := calls.Wait()
	if len(refusals) > 0 { // all of them, and before other failures, so that no refused event is handled again
		return errors.Join(refusals...)
	}
	if err != nil {
		return err
	}

	if err := s.Session.Apply(ctx, b); err != nil {
		return err
	}

	// The batch may be smaller than an earlier attempt, whose other events must stay done.
	for i := range b.Events {
		delete(s.done, b.Events[i].Offset)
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

func (s *session) handle(ctx context.Context, e *event.Recorded) error {
	body, ok := e.Body.(proto.Message)
	s.mu.Lock()
	done := s.done[e.Offset]
	s.mu.Unlock()
	if !ok || done {
		return nil
	}

	for _, h := range s.spec.On {
		if h.Event != schemas.Name(body) {
			continue
		}
		if ctx.Err() != nil { // the partition is being given up
			return ctx.Err()
		}

		err := callWithin(principal.WithTenant(s.within(ctx), e.Tenant), cmp.Or(s.spec.Timeout, defaultTimeout), h, e)
		var no *subscribe.DeadLetterError
		switch {
		case errors.As(err, &no):
			return runner.Reject(e, no.Err)
		case err != nil:
			return fmt.Errorf("%w: the subscriber %s, for event %s of %s: %w",
				event.ErrUnavailable, s.spec.Name, e.ID(), e.Aggregate, err)
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.done[e.Offset] = true
	return nil
}

// callWithin calls a function with a timeout. If it ignores that, the event is refused: to call it again would leave
// one more goroutine behind each time, and the other streams of the partition would wait for good.
func callWithin(ctx context.Context, timeout time.Duration, h subscribe.Handler, e *event.Recorded) error {
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	own := *e // the batch's memory is reused, and the function may outlive it
	own.Data = bytes.Clone(e.Data)
	done := make(chan error, 1)
	go func() { done <- call(limited, h, &own) }()
	select {
	case err := <-done:
		return err
	case <-limited.Done():
	}

	late := time.NewTimer(min(grace, timeout))
	defer late.Stop()
	select {
	case err := <-done:
		if err != nil && ctx.Err() == nil {
			err = fmt.Errorf("it took longer than its timeout of %v: %w", timeout, err)
		}

		return err
	case <-late.C:
	}

	if ctx.Err() != nil {
		return ctx.Err()
	}

	return subscribe.DeadLetter(
		fmt.Errorf("the function did not return after its timeout of %v; it must end when its context does", timeout))
}

// call calls a function. A panic refuses the event.
func call(ctx context.Context, h subscribe.Handler, e *event.Recorded) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = subscribe.DeadLetter(fmt.Errorf("the function panicked: %v", v))
		}
	}()
	return h.Call(ctx, e)
}
