package subscribers

import (
	"context"
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/cause"
	"github.com/cqrsflow/cqrsflow/internal/engine/pgstore"
	"github.com/cqrsflow/cqrsflow/internal/engine/runner"
	"github.com/cqrsflow/cqrsflow/internal/schema/personal"
	"github.com/cqrsflow/cqrsflow/internal/wire"
)

// replay is handle for an event that an operator has made the subscriber read again. mark is the mark of the seek.
func (s *Subscriber) replay(ctx context.Context, queue pgstore.Queue, e *event.Recorded, mark wire.Replay) error {
	verdict, err := queue.Verdict(ctx, e.Offset)
	if err != nil {
		return unavailable(err)
	}

	// A dropped event stays dropped. An erasure is the exception, because only its handling can complete its receipt.
	if verdict.IsDropped && e.Type != personal.ForgottenType {
		return errSkipped
	}

	// Without the erased fields, an unchanged command looks like a correction. So such an event releases no hold.
	caused := &cause.Cause{Replay: mark}
	if !e.Erased {
		caused.Replay |= verdict.Released
		caused.Applied = verdict.Applied
	}

	callErr := s.call(ctx, queue, e, caused)
	held := caused.Held()
	if held.Hold != 0 {
		callErr = explain(held, e)
	}

	switch {
	case held.Hold != 0 && held.Hold == verdict.Dismissed:
		return unavailable(dismiss(ctx, queue, e, held.Hold))
	case isDone(callErr) && (verdict.HasHoldState || verdict.IsDropped):
		if err := queue.ClearVerdict(ctx, e.Offset); err != nil {
			return unavailable(err)
		}
	case held.Hold != 0 || verdict.Hold != 0:
		if err := queue.SetHold(ctx, &e.Envelope, held); err != nil {
			return unavailable(err)
		}
	}

	return callErr
}

// explain returns the error of a held command, with what an operator must know before applying the command.
func explain(held cause.HeldCommand, e *event.Recorded) error {
	switch {
	case e.Erased:
		return fmt.Errorf("%w; but personal fields of the event have been erased, so `dead-letters apply` sends "+
			"nothing: drop the dead letter, and send the command yourself if its effect is missing", held.Err)
	case held.Hold == wire.HoldFailed, held.Hold == wire.HoldUnknown:
		return fmt.Errorf("%w; the handler may already have acted on a rejection of this command, for example with "+
			"a refund, which `dead-letters apply` does not undo", held.Err)
	default:
		return held.Err
	}
}

// dismiss drops a held event in the same way as pgstore.Store.DropHeld, which has requested that in advance.
func dismiss(ctx context.Context, queue pgstore.Queue, e *event.Recorded, hold wire.Hold) error {
	dropped := runner.DeadLetter{Stream: e.Key(), Offset: e.Offset, Reason: "held: " + hold.String()}
	return queue.ClearVerdict(ctx, e.Offset, dropped)
}

// unavailable marks an error of the store, so that the event is retried. It returns nil for nil.
func unavailable(err error) error {
	if err == nil {
		return nil
	}

	return fmt.Errorf("%w: %w", event.ErrUnavailable, err)
}
