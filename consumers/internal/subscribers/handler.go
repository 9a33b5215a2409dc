package subscribers

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/internal/jobqueue"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/base/tracing"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/causation"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
)

// defaultTimeout limits the handlers of an event if the subscriber sets no timeout.
const defaultTimeout = 30 * time.Second

// Subscriber is a subscriber with what it needs from its process. All fields except Cipher, IsPaused and
// CheckPause are required.
type Subscriber struct {
	subscriber.Spec
	// HandlerContext derives the context for each call of a handler.
	HandlerContext func(context.Context) context.Context
	// Aggregates and Cipher decode the waiting events. They are those of runner.Config.
	Aggregates map[string]*aggregates.Type
	Cipher     personal.Cipher
	// Queue has the jobs. Client reads the events of jobs that have no copy.
	Queue  *jobqueue.Queue
	Client *kgo.Client
	// IsPaused reports whether an operator has paused the subscriber.
	IsPaused func() bool
	// CheckPause returns an error if an operator or a loss of PostgreSQL has paused the subscriber.
	CheckPause func(context.Context) error
	Log        *slog.Logger
}

// errErased dead-letters an event whose personal fields have been erased.
var errErased = consumers.DeadLetter(personal.ErrErased)

// errSkipped is the result for an event that needs no call, or whose handlers have all returned consumers.ErrSkip. The
// event is done, but unlike a success, that does not show that its key works. It wraps consumers.ErrSkip for the
// dispatcher, which receives the result of a call that has outlasted its timeout.
var errSkipped = fmt.Errorf("no handler has handled the event: %w", consumers.ErrSkip)

// call calls the handlers for a decoded event. usercode.ResultOf gives the meaning of the error, unless it is
// errSkipped or errContinues.
func (s *Subscriber) call(ctx context.Context, recorded *event.Recorded, isReadAgain bool) error {
	body := recorded.Body.(proto.Message)
	if recorded.Erased && !s.AcceptErased {
		return errErased
	}

	copied := *recorded // the batch's memory is reused, and the handler may outlive it
	copied.Data = bytes.Clone(recorded.Data)
	caused := &causation.Call{
		Subscriber: s.Name, Event: &copied.Envelope, ReadAgain: isReadAgain,
		CanWait: s.RetryFor > 0,
	}

	callHandlers := func(ctx context.Context) error {
		ctx, caused.Cancel = context.WithCancelCause(ctx)
		defer caused.Cancel(nil)

		isHandled := false
		for _, handler := range s.On {
			if handler.Event != codec.Name(body) {
				continue
			}

			err := handler.Call(ctx, &copied)
			switch continues := s.RetryFor > 0 && asksToContinue(err); {
			case caused.Refusal() != nil:
				return resultAfterRefusal(caused.Refusal(), err)
			case continues && isHandled:
				return errContinuesAfterHandler
			case continues:
				return errContinues
			case err != nil && usercode.ResultOf(err) != usercode.Skipped:
				return err
			}

			isHandled = isHandled || err == nil
		}

		if !isHandled {
			return errSkipped
		}

		return nil
	}

	timeout := cmp.Or(s.Timeout, defaultTimeout)
	_, err := usercode.Call(s.contextFor(ctx, &copied, caused), timeout, func(ctx context.Context) (struct{}, error) {
		return struct{}{}, callHandlers(ctx)
	})
	if usercode.IsPanic(err) {
		s.Log.Error("a subscriber panicked", "consumer", s.Name, "event", copied.ID(), "error", err,
			usercode.Stack(err))
	}

	if errors.Is(err, errContinues) {
		return continuationOf(caused)
	}

	if errors.Is(err, personal.ErrErased) { // the handler has read a state that a retry cannot bring back
		return errErased
	}

	if usercode.ResultOf(err) == usercode.Failed && causation.IsFinal(err) {
		return consumers.DeadLetter(err)
	}

	return err
}

// resultAfterRefusal returns the result of a call in which a command was refused. returned is the handler's error.
// A handler that has ignored the refusal may have acted on it, so only an operator may send the command again.
func resultAfterRefusal(refusal, returned error) error {
	if errors.Is(returned, refusal) && usercode.ResultOf(returned) != usercode.Skipped {
		return returned
	}

	return consumers.DeadLetter(fmt.Errorf("%w; the handler must return this error, because a subscriber cannot "+
		"act on a rejection: let the aggregate record an event instead", refusal))
}

// contextFor returns the context of the handlers of an event.
func (s *Subscriber) contextFor(ctx context.Context, e *event.Recorded, caused *causation.Call) context.Context {
	ctx = principal.WithTenant(s.HandlerContext(ctx), e.Tenant)
	ctx = personal.WithSourceTime(ctx, e.RecordedTime)
	ctx = personal.WithHandling(ctx, personal.Handling{Subscriber: s.Name, AcceptErased: s.AcceptErased})
	ctx = event.WithMetadata(ctx, e.Metadata)
	if parent, isTraced := tracing.Parse(e.TraceParent); isTraced {
		ctx = trace.ContextWithRemoteSpanContext(ctx, parent)
	}

	return causation.NewContext(ctx, caused)
}
