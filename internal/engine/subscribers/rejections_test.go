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
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/base/hidden"
	"github.com/cqrsflow/cqrsflow/internal/contract"
	"github.com/cqrsflow/cqrsflow/internal/engine/pgstore"
	"github.com/cqrsflow/cqrsflow/internal/engine/seek"
	"github.com/cqrsflow/cqrsflow/internal/engine/subscribers"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgschema"
	"github.com/cqrsflow/cqrsflow/internal/publish"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/wire"
	"github.com/cqrsflow/cqrsflow/producer"
)

// bank stands for the processor. It rejects the first command to the stream "target", and accepts all other commands.
type bank struct {
	publish.Transport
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
	hidden.Set[publish.Transport](&publisher, b)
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
	if command.Replay != 0 {
		const advice = "`dead-letters apply` sends it"
		return wire.Outcome{Kind: event.Conflict, Code: wire.CodeHeld, Hold: wire.HoldFailed, Message: advice}, nil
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

// transfer pays the target, or the source if the target is frozen.
func (b *bank) transfer(ctx context.Context, options ...producer.CommandOption) error {
	err := b.pay(ctx, "target", options...)
	if rejection, ok := errors.AsType[*event.Rejection](err); ok && rejection.Code == "frozen" {
		return b.pay(ctx, "source")
	}

	return err
}

// calling returns a recorder that first calls a function with the number of the call, which begins at 1.
func calling(handle func(ctx context.Context, call int32) error) *recorder {
	var calls atomic.Int32
	return &recorder{hangs: func(ctx context.Context, _ string) error { return handle(ctx, calls.Add(1)) }}
}

// failingOnce returns a recorder that calls a function, and then fails in its first call.
func failingOnce(failure error, handle func(context.Context) error) *recorder {
	return calling(func(ctx context.Context, call int32) error {
		if err := handle(ctx); err != nil || call > 1 {
			return err
		}

		return failure
	})
}

var errPartner = errors.New("the partner is down")

// finish runs a subscriber until it has handled one new event.
func (f *fixture) finish(w *recorder) {
	f.t.Helper()
	f.ship("a")
	f.run(w, consumers.Start)
	poll.Until(f.t, "the event is handled", w.handledExactly("a/1"))
}

func (f *fixture) awaitDeadLetter() (letter pgstore.DeadLetter) {
	f.t.Helper()
	poll.Until(f.t, "the event is a dead letter", func() bool {
		letters, _ := f.store.DeadLetters(f.t.Context(), pgstore.Selection{}) // an error leaves the list empty
		if len(letters) > 0 {
			letter = letters[0]
		}

		return len(letters) > 0
	})
	return letter
}

// leaveRefunded makes a dead letter of an event whose handler has paid the source, and stops the subscriber.
func (f *fixture) leaveRefunded(b *bank) *recorder {
	f.t.Helper()
	w := failingOnce(consumers.DeadLetter(errPartner), func(ctx context.Context) error { return b.transfer(ctx) })
	f.ship("a")
	stop := f.run(w, consumers.Start)
	f.awaitDeadLetter()
	stop()
	return w
}

func TestARetryDoesNotSendACompensatedCommand(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		retryFor time.Duration
		option   producer.CommandOption
	}{
		"without RetryFor":        {},
		"with RetryFor":           {retryFor: time.Hour},
		"with an idempotency key": {option: producer.WithIdempotencyKey("credit")},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f, b := newFixture(t), newBank(t)
			w := failingOnce(errPartner, func(ctx context.Context) error { return b.transfer(ctx, tc.option) })
			w.retryFor = tc.retryFor
			f.finish(w)
			assert.Equal(t, []event.StreamID{"source"}, b.paid())
		})
	}
}

func TestTheRetryOfADeadLetterDoesNotSendACompensatedCommand(t *testing.T) {
	t.Parallel()
	f, b := newFixture(t), newBank(t)
	w := f.leaveRefunded(b)

	_, err := f.store.Retry(t.Context(), pgstore.Selection{Consumer: "mails"})
	require.NoError(t, err)
	f.run(w, consumers.Start)
	poll.Until(t, "the event is handled", w.handledExactly("a/1"))
	assert.Equal(t, []event.StreamID{"source"}, b.paid())
}

// interruptAfterRejection stops a subscriber as soon as its handler has got a rejection. As after a crash, the result
// of the call is not stored.
func (f *fixture) interruptAfterRejection(b *bank) {
	f.t.Helper()
	var isRejected atomic.Bool
	w := calling(func(ctx context.Context, _ int32) error {
		isRejected.Store(b.pay(ctx, "target") != nil)
		<-ctx.Done()
		return ctx.Err()
	})
	w.retryFor = time.Hour
	f.ship("a")
	stop := f.run(w, consumers.Start)
	poll.Until(f.t, "the command is rejected", isRejected.Load)
	stop()
}

func TestAfterACrashTheHandlerGetsTheSameRejection(t *testing.T) {
	t.Parallel()
	f, b := newFixture(t), newBank(t)
	f.interruptAfterRejection(b)

	w := calling(func(ctx context.Context, _ int32) error { return b.transfer(ctx) })
	f.run(w, consumers.Start)
	poll.Until(t, "the event is handled", w.handledExactly("a/1"))
	assert.Equal(t, []event.StreamID{"source"}, b.paid())
}

func TestAfterACrashAHandlerStillWaitsForTheStream(t *testing.T) {
	t.Parallel()
	f, b := newFixture(t), newBank(t)
	f.interruptAfterRejection(b)

	w := calling(func(ctx context.Context, _ int32) error { return b.pay(ctx, "target") })
	w.retryFor = time.Hour
	f.run(w, consumers.Start)
	poll.Until(t, "the event is handled", w.handledExactly("a/1"))
	assert.Equal(t, []event.StreamID{"target"}, b.paid())
}

func TestAHandlerThatReturnsARejectionWaitsForTheStream(t *testing.T) {
	t.Parallel()
	f, b := newFixture(t), newBank(t)
	f.finish(calling(func(ctx context.Context, _ int32) error {
		if err := errors.Join(b.pay(ctx, "source"), b.pay(ctx, "target")); err != nil {
			return consumers.Later(err)
		}

		return nil
	}))
	assert.Equal(t, []event.StreamID{"source", "target"}, b.paid())
}

func TestAHandlerCanRepeatARejectedCommand(t *testing.T) {
	t.Parallel()
	f, b := newFixture(t), newBank(t)
	f.finish(failingOnce(errPartner, func(ctx context.Context) error {
		if b.pay(ctx, "target") == nil {
			return nil
		}

		return b.transfer(ctx)
	}))
	assert.Equal(t, []event.StreamID{"target"}, b.paid())
}

func TestAHandlerCannotWaitForARejectionAfterWhichItHasContinued(t *testing.T) {
	t.Parallel()
	for name, continueAfter := range map[string]func(ctx context.Context, b *bank, rejection error) error{
		"with a command": func(ctx context.Context, b *bank, rejection error) error {
			return errors.Join(rejection, b.pay(ctx, "source"))
		},
		"with another result": func(context.Context, *bank, error) error { return errPartner },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f, b := newFixture(t), newBank(t)
			f.ship("a")
			f.run(calling(func(ctx context.Context, call int32) error {
				err := b.pay(ctx, "target")
				if call == 1 {
					err = continueAfter(ctx, b, err)
				}

				return consumers.Later(err)
			}), consumers.Start)

			assert.Contains(t, f.awaitDeadLetter().Reason, "has continued after the rejection frozen")
			assert.NotContains(t, b.paid(), event.StreamID("target"))
		})
	}
}

func TestARejectionThatCannotBeStoredEndsTheCall(t *testing.T) {
	t.Parallel()
	f, b := newFixture(t), newBank(t)
	f.exec(`ALTER TABLE cqrsflow_meta.rejections ADD CHECK (false)`)
	w := calling(func(ctx context.Context, _ int32) error {
		if b.pay(ctx, "target") != nil {
			_ = b.pay(ctx, "source") // the call must fail even if the handler ignores the error
		}

		return nil
	})
	f.ship("a")
	f.run(w, consumers.Start)
	poll.Until(t, "the handler is called again", w.handledExactly("a/1", "a/1"))
	assert.Equal(t, []event.StreamID{"target"}, b.paid())
}

func TestALateCallForAFinishedEventGetsNoRejection(t *testing.T) {
	t.Parallel()
	f, b := newFixture(t), newBank(t)
	contexts := make(chan context.Context, 2)
	w := calling(func(ctx context.Context, _ int32) error {
		contexts <- context.WithoutCancel(ctx)
		return nil
	})
	f.finish(w)
	f.ship("a")
	poll.Until(t, "the next batch is handled", w.handledExactly("a/1", "a/2"))

	require.ErrorIs(t, b.transfer(<-contexts), event.ErrUnavailable)
	assert.Empty(t, b.paid())
}

func TestASeekLeavesARejectedCommandToTheOperator(t *testing.T) {
	t.Parallel()
	f, b := newFixture(t), newBank(t)
	f.isPersonal = true
	w := f.leaveRefunded(b)

	f.seek(seek.Target{Name: seek.Start})
	f.run(w, consumers.Start)
	letter := f.awaitDeadLetter()
	assert.Equal(t, wire.HoldFailed, letter.Hold)
	assert.Contains(t, letter.Reason, "order/target")
	assert.Contains(t, letter.Reason, "`dead-letters apply` sends it")
	assert.Contains(t, letter.Reason, "may already have acted on a rejection")
}

func TestABackupMarksAnEventWithARejectionAsAReplay(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.leaveRefunded(newBank(t))
	letter := f.awaitDeadLetter()

	client, err := kgo.NewClient(f.log.Client()...)
	require.NoError(t, err)
	defer client.Close()

	pool := f.store.Pool()
	system := contract.System{Client: client, Pool: &pool, Database: &pgschema.Database{}}
	partition := event.Position{Aggregate: "order", Partition: letter.Partition}
	effects := subscribers.Effects{Spec: subscriber.Spec{Name: "mails"}}
	pending, err := effects.PendingAt(t.Context(), system, contract.Cut{partition: 0})
	require.NoError(t, err)

	first := event.Position{Aggregate: "order", Partition: letter.Partition, Offset: letter.Offset}
	assert.Equal(t, []contract.ReplayRange{{First: first, End: letter.Offset + 1}}, pending.Replays)
}

func TestOnlyTheOldRejectionsOfFinishedEventsAreDeleted(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.leaveRefunded(newBank(t))
	// The offset -1 stands for a finished event. The commands of its two rejections are named after their ages.
	f.exec(`UPDATE cqrsflow_meta.rejections SET rejected_at = now() - interval '2 days';
		INSERT INTO cqrsflow_meta.rejections SELECT consumer, version, aggregate, source, partition, -1, age, kind,
			code, final, now() - age::interval FROM cqrsflow_meta.rejections, unnest('{2 days, 2 hours}'::text[]) age`)

	// The handler now gets the rejection of a new command.
	b := newBank(t)
	w := calling(func(ctx context.Context, _ int32) error { return b.transfer(ctx, producer.WithID("new")) })
	_, err := f.store.Retry(t.Context(), pgstore.Selection{Consumer: "mails"})
	require.NoError(t, err)
	f.run(w, consumers.Start)
	poll.Until(t, "the event is handled", w.handledExactly("a/1"))

	var finished []string
	var unfinished int
	const read = `SELECT array_agg(command) FILTER (WHERE "offset" < 0), count(*) FILTER (WHERE "offset" >= 0)
		FROM cqrsflow_meta.rejections`
	require.NoError(t, f.store.Pool().QueryRow(t.Context(), read).Scan(&finished, &unfinished))
	assert.Equal(t, []string{"2 hours"}, finished)
	assert.Equal(t, 2, unfinished)
}
