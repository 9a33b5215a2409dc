//go:build integration || full

package subscribers_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/producer"
)

func TestContinueBeginsRetryForAnew(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	var hoursPassed atomic.Int64
	w := calling(func(_ context.Context, call int32) error {
		switch call {
		case 1, 2:
			hoursPassed.Add(2)
			return fmt.Errorf("refund: %w", consumers.Continue)
		case 3, 5: // The fifth call is the first one for the stream's second event.
			return errPartner
		default:
			return nil
		}
	})
	w.retryFor = time.Hour
	w.now = func() time.Time { return time.Now().Add(time.Duration(hoursPassed.Load()) * time.Hour) }
	f.ship("a", "a")
	f.run(w, consumers.Start)
	poll.Until(t, "both events are handled", w.handledInOrder("a/1", "a/2"))
}

func TestAMistakenContinueIsADeadLetter(t *testing.T) {
	for name, tc := range map[string]struct {
		retryFor time.Duration
		result   error
	}{
		"without RetryFor":  {0, consumers.Continue},
		"with a failure":    {time.Hour, errors.Join(errPartner, consumers.Continue)},
		"with ErrSkip":      {time.Hour, errors.Join(consumers.ErrSkip, consumers.Continue)},
		"inside DeadLetter": {time.Hour, consumers.DeadLetter(consumers.Continue)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			f.ship("a")
			f.run(&recorder{retryFor: tc.retryFor, fails: func(string) error { return tc.result }}, consumers.Start)
			assert.Contains(t, f.awaitDeadLetter().Error, "only in a subscriber with RetryFor")
		})
	}
}

func TestACommandCanEndAHandlerThatContinues(t *testing.T) {
	withKey := producer.WithIdempotencyKey("order-1")
	for name, tc := range map[string]struct {
		option  producer.CommandOption
		outcome wire.Outcome
		reason  string
	}{
		"no key":     {producer.CommandOption{}, wire.Outcome{Kind: event.Accepted}, "WithIdempotencyKey"},
		"repetition": {withKey, wire.Outcome{Kind: event.Accepted, Replayed: true}, "only repeated earlier commands"},
		"rejection":  {withKey, wire.Outcome{Kind: event.Rejected, Code: "frozen"}, "frozen"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f, b := newFixture(t), newBank(t)
			b.answer = func(wire.Command) wire.Outcome { return tc.outcome }
			w := calling(func(ctx context.Context, _ int32) error {
				_ = b.pay(ctx, "target", tc.option) // the handler ignores every failure
				return consumers.Continue
			})
			w.retryFor = time.Second
			f.ship("a")
			f.run(w, consumers.Start)
			assert.Contains(t, f.awaitDeadLetter().Error, tc.reason)
		})
	}
}

func TestAnOperatorSeesAndDropsAnEventThatNeverEnds(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	w := &recorder{retryFor: time.Hour, fails: func(id string) error {
		if id == "a/1" {
			return consumers.Continue
		}

		return nil
	}}
	f.ship("a", "a")
	stop := f.run(w, consumers.Start)
	endless := f.awaitError("has more work")
	stop()

	f.queue.Apply(jobs.Drop, endless)
	f.run(w, consumers.Start)
	poll.Until(t, "the next event is handled", w.handledInOrder("a/2"))
}

func TestContinueDoesNotRepeatAnEarlierHandler(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	mails := &recorder{}
	w := calling(func(context.Context, int32) error { return consumers.Continue })
	w.retryFor = time.Hour
	w.earlier = []subscriber.Handler{subscriber.On(mails.handle)}
	f.ship("a")
	f.run(w, consumers.Start)
	assert.Contains(t, f.awaitDeadLetter().Error, "first handler")
	assert.True(t, mails.handledExactly("a/1")())
}

func TestContinuedWorkDoesNotWaitForABacklog(t *testing.T) {
	t.Parallel()
	f := newPartitionedFixture(t, 1)
	var calls atomic.Int64
	w := &recorder{retryFor: time.Hour, concurrency: 1}
	w.now = func() time.Time { return time.Unix(calls.Load(), 0) } // each call takes a second
	w.hangs = func(context.Context, string) error {
		if calls.Add(1) == 1 {
			return consumers.Continue
		}

		return nil
	}
	shipped := &orderv1.OrderShipped{}
	f.log.Append(t, "order", logtest.One("long", shipped), logtest.One("a", shipped), logtest.One("b", shipped))
	f.run(w, consumers.Start)
	poll.Until(t, "the work continues after one other call", w.handledInOrder("a/1", "long/1", "b/1"))
}
