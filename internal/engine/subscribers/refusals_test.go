//go:build integration || full

package subscribers_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/engine/pgstore"
	"github.com/cqrsflow/cqrsflow/internal/engine/seek"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/wire"
)

// refunding returns a recorder that pays the target, and after any error the source. It ignores the errors.
func refunding(t *testing.T, b *bank) *recorder {
	return calling(func(ctx context.Context, _ int32) error {
		if err := b.pay(ctx, "target"); err != nil {
			assert.NotErrorAs(t, err, new(*event.Rejection))
			_ = b.pay(ctx, "source")
		}

		return nil
	})
}

func TestAHandlerCannotCompensateForACommandThatMayHaveBeenAccepted(t *testing.T) {
	t.Parallel()
	for name, refusal := range map[string]wire.Outcome{
		"invalid":             {Kind: event.Invalid, Code: wire.CodeInvalid, Hold: wire.HoldUnknown},
		"denied":              {Kind: event.Denied, Code: wire.CodePermissionDenied, Hold: wire.HoldUnknown},
		"by an operator":      {Kind: event.Rejected, Code: wire.CodeRejectedByOperator, Hold: wire.HoldUnknown},
		"rejected by Prepare": {Kind: event.Invalid, Code: "no_quote"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f, b := newFixture(t), newBank(t)
			b.answer = func(wire.Command) wire.Outcome { return refusal }
			f.ship("a")
			f.run(refunding(t, b), consumers.Start)

			assert.Contains(t, f.awaitDeadLetter().Reason, refusal.Code)
			assert.Empty(t, b.paid())
		})
	}
}

func TestARefusalDuringAnUpdateIsRetried(t *testing.T) {
	t.Parallel()
	f, b := newFixture(t), newBank(t)
	b.answer = func(wire.Command) wire.Outcome {
		b.answer = func(wire.Command) wire.Outcome { return wire.Outcome{Kind: event.Accepted, Replayed: true} }
		return wire.Outcome{Kind: event.Invalid, Code: wire.CodeUnknownCommand, Hold: wire.HoldUnknown}
	}
	w := refunding(t, b)
	f.ship("a")
	f.run(w, consumers.Start)
	poll.Until(t, "the handler is called again", w.handledExactly("a/1", "a/1"))
	assert.Empty(t, b.paid())
}

func TestAHandlerGetsTheRejectionOfAnInvalidCommandThatWasNeverAccepted(t *testing.T) {
	t.Parallel()
	f, b := newFixture(t), newBank(t)
	b.answer = func(wire.Command) wire.Outcome {
		return wire.Outcome{Kind: event.Invalid, Code: wire.CodeInvalid, Hold: wire.HoldFailed}
	}
	f.finish(calling(func(ctx context.Context, _ int32) error {
		if errors.As(b.pay(ctx, "target"), new(*event.Rejection)) {
			return b.pay(ctx, "source")
		}

		return nil
	}))
	assert.Equal(t, []event.StreamID{"source"}, b.paid())
}

func TestARejectedCorrectionIsNotCompensated(t *testing.T) {
	t.Parallel()
	f, b := newFixture(t), newBank(t)
	b.answer = func(command wire.Command) wire.Outcome {
		switch {
		case command.Replay == 0:
			return wire.Outcome{Kind: event.Accepted}
		case command.Replay.Releases(wire.HoldDifferent):
			return wire.Outcome{Kind: event.Rejected, Code: "frozen", Hold: wire.HoldDifferent}
		default:
			return wire.Outcome{Kind: event.Conflict, Code: wire.CodeHeld, Hold: wire.HoldDifferent}
		}
	}
	w := refunding(t, b)
	w.retryFor = time.Hour
	f.ship("a")
	stop := f.run(w, consumers.Start)
	poll.Until(t, "the event is handled", w.handledExactly("a/1"))
	stop()

	f.seek(seek.Target{Name: seek.Start})
	f.run(w, consumers.Start)
	held := f.awaitDeadLetter()
	_, err := f.store.Apply(t.Context(), pgstore.Selection{Consumer: "mails"}, wire.HoldDifferent)
	require.NoError(t, err)

	poll.Until(t, "the reason changes", func() bool { return f.awaitDeadLetter().Reason != held.Reason })
	assert.Contains(t, f.awaitDeadLetter().Reason, "the correction was rejected, and the original command stands")
	assert.Empty(t, b.paid())
}
