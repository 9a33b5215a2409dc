//go:build integration || full

package subscribers_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/base/hidden"
	"github.com/cqrsflow/cqrsflow/internal/model/transport"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/producer"
)

// bank stands for the processor. It rejects the first command to the stream "target", and accepts all other commands.
type bank struct {
	transport.Transport
	// pay sends a command to a stream.
	pay func(context.Context, event.StreamID, ...producer.CommandOption) error
	// answer decides all commands to the stream "target", if it is set.
	answer func(wire.Command) wire.Outcome

	mu          sync.Mutex
	hasRejected bool
	accepted    []event.StreamID
}

func newBank(t *testing.T) *bank {
	b := &bank{}
	var publisher producer.Publisher
	hidden.Set[transport.Transport](&publisher, b)
	client, err := producer.NewClient(&publisher, order.Aggregate)
	require.NoError(t, err)

	b.pay = func(ctx context.Context, stream event.StreamID, options ...producer.CommandOption) error {
		_, err := client.Do(ctx, stream, &orderv1.PayOrder{}, options...)
		return err
	}
	return b
}

func (*bank) Partitions(string) int32 { return 1 }

func (b *bank) Do(_ context.Context, command wire.Command, _, _ string, _ []byte) (wire.Outcome, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if command.Stream == "target" && b.answer != nil {
		return b.answer(command), nil
	}
	if command.Stream == "target" && !b.hasRejected {
		b.hasRejected = true
		return wire.Outcome{Kind: event.Rejected, Code: "frozen"}, nil
	}

	if !slices.Contains(b.accepted, command.Stream) {
		b.accepted = append(b.accepted, command.Stream)
	}

	return wire.Outcome{Kind: event.Accepted}, nil
}

// paid returns the streams that have accepted a command.
func (b *bank) paid() []event.StreamID {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.accepted)
}

// calling returns a recorder that first calls a function with the number of the call, which begins at 1.
func calling(handle func(ctx context.Context, call int32) error) *recorder {
	var calls atomic.Int32
	return &recorder{hangs: func(ctx context.Context, _ string) error { return handle(ctx, calls.Add(1)) }}
}

var errPartner = errors.New("the partner is down")

// finish runs a subscriber until it has handled one new event.
func (f *fixture) finish(w *recorder) {
	f.t.Helper()
	f.ship("a")
	f.run(w, consumers.Start)
	poll.Until(f.t, "the event is handled", w.handledExactly("a/1"))
}

func (f *fixture) awaitDeadLetter() jobs.Job {
	f.t.Helper()
	var letters []jobs.Job
	poll.Until(f.t, "the event is a dead letter", func() bool {
		letters = f.queue.List("mails", jobs.Dead)
		return len(letters) > 0
	})
	return letters[0]
}

func TestAHandlerCannotActOnARejection(t *testing.T) {
	for name, result := range map[string]func(refusal error) error{
		"it ignores the error":   func(error) error { return nil },
		"it skips the event":     func(refusal error) error { return errors.Join(refusal, consumers.ErrSkip) },
		"it returns another one": func(error) error { return event.ErrUnavailable },
		"it continues":           func(error) error { return consumers.Continue },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f, b := newFixture(t), newBank(t)
			w := calling(func(ctx context.Context, _ int32) error {
				refusal := b.pay(ctx, "target")
				assert.NotErrorAs(t, refusal, new(*event.Rejection))
				assert.Error(t, ctx.Err())
				assert.ErrorIs(t, b.pay(context.WithoutCancel(ctx), "source"), refusal)
				return result(refusal)
			})
			w.retryFor = time.Hour
			f.ship("a")
			f.run(w, consumers.Start)

			assert.Regexp(t, "frozen.*must return this error", f.awaitDeadLetter().Error)
			assert.Empty(t, b.paid())
		})
	}
}

func TestAHandlerThatReturnsARefusalWaitsForTheStream(t *testing.T) {
	t.Parallel()
	f, b := newFixture(t), newBank(t)
	w := calling(func(ctx context.Context, _ int32) error {
		return errors.Join(b.pay(ctx, "source"), b.pay(ctx, "target"))
	})
	w.retryFor = time.Hour
	f.finish(w)
	assert.Equal(t, []event.StreamID{"source", "target"}, b.paid())
}

func TestWithoutRetryForARejectionIsADeadLetter(t *testing.T) {
	t.Parallel()
	f, b := newFixture(t), newBank(t)
	f.ship("a")
	w := calling(func(ctx context.Context, _ int32) error { return consumers.Later(b.pay(ctx, "target")) })
	f.run(w, consumers.Start)
	assert.Contains(t, f.awaitDeadLetter().Error, "frozen")
	assert.Empty(t, b.paid())
}

func TestARefusalDuringAnUpdateIsRetried(t *testing.T) {
	t.Parallel()
	f, b := newFixture(t), newBank(t)
	b.answer = func(wire.Command) wire.Outcome {
		b.answer = nil
		return wire.Outcome{Kind: event.Invalid, Code: wire.CodeUnknownCommand}
	}
	b.hasRejected = true
	f.finish(calling(func(ctx context.Context, _ int32) error { return b.pay(ctx, "target") }))
	assert.Equal(t, []event.StreamID{"target"}, b.paid())
}

func TestAReleaseMismatchOutlastsRetryFor(t *testing.T) {
	t.Parallel()
	f, b := newFixture(t), newBank(t)
	b.answer = func(wire.Command) wire.Outcome {
		b.answer = nil
		return wire.Outcome{Kind: event.Denied, Code: wire.CodePoliciesDiffer}
	}
	b.hasRejected = true
	w := calling(func(ctx context.Context, _ int32) error { return b.pay(ctx, "target") })
	w.retryFor = time.Nanosecond
	f.finish(w)
	assert.Equal(t, []event.StreamID{"target"}, b.paid())
}

// The first call sends one command and fails. Its retry sends another one, which the processor does not carry out.
func TestADifferentCommandInARetryIsADeadLetter(t *testing.T) {
	for name, tc := range map[string]struct {
		option producer.CommandOption
		result func(refusal error) error
	}{
		"the handler returns the error": {result: func(refusal error) error { return refusal }},
		"the handler ignores the error": {result: func(error) error { return nil }},
		"the handler asks for a retry":  {result: consumers.Later},
		"the commands have one key":     {option: producer.WithIdempotencyKey("charge"), result: consumers.Later},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f, b := newFixture(t), newBank(t)
			b.answer = func(wire.Command) wire.Outcome {
				b.answer = func(wire.Command) wire.Outcome {
					return wire.Outcome{Kind: event.Invalid, Code: wire.CodeCommandIDReused}
				}
				return wire.Outcome{Kind: event.Accepted}
			}
			w := calling(func(ctx context.Context, call int32) error {
				err := b.pay(ctx, "target", tc.option)
				if call == 1 {
					return errors.Join(err, errPartner)
				}

				assert.Error(t, err, "the result of the different command")
				return tc.result(err)
			})
			w.retryFor = time.Hour
			f.ship("a")
			f.run(w, consumers.Start)

			reason := f.awaitDeadLetter().Error
			assert.Regexp(t, "command_id_reused.*same command.*WithIdempotencyKey", reason)
			assert.NotContains(t, reason, "may have been accepted")
		})
	}
}

func TestARepetitionThatCannotBeComparedIsDone(t *testing.T) {
	t.Parallel()
	f, b := newFixture(t), newBank(t)
	b.answer = func(wire.Command) wire.Outcome {
		return wire.Outcome{Kind: event.Accepted, Replayed: true, Uncompared: true}
	}
	f.finish(calling(func(ctx context.Context, _ int32) error { return b.pay(ctx, "target") }))
}
