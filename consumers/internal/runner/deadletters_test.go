package runner_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

const partition0 = "order.events/0"

// streamsAndAttempts formats each dead letter as "stream:attempts".
func streamsAndAttempts(deadLetters []readmodel.DeadLetter) (out []string) {
	for _, p := range deadLetters {
		out = append(out, string(p.Stream)+":"+string(rune('0'+p.Attempts)))
	}

	return out
}

func TestRejectionDeadLettersOnlyItsStream(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order")
	sink := newMemorySink()
	log.Append(t, "order", placed("bad"), placed("good"), garbage("bad"), paid("good"), shipped("bad"))
	r, stop := start(t, config(t, log, sink))
	awaitReady(t, r)
	log.Append(t, "order", logtest.One("bad", &orderv1.OrderDelivered{}), shipped("good"))
	poll.Until(t, "the other stream continues", func() bool { return len(sink.versions("good")) == 3 })
	if diff := cmp.Diff([]event.Version{1}, sink.versions("bad")); diff != "" {
		t.Errorf("versions of the dead-lettered stream (-want +got): %s", diff)
	}

	deadLetters := sink.deadLetters(partition0)
	if diff := cmp.Diff([]string{"bad:1", "bad:0", "bad:0"}, streamsAndAttempts(deadLetters)); diff != "" {
		t.Errorf("dead letters (-want +got): %s", diff)
	}

	if !strings.Contains(deadLetters[0].Reason, "undecodable") || !strings.Contains(deadLetters[1].Reason, "behind") {
		t.Errorf("got the reasons %q and %q, want an undecodable event and an event behind it",
			deadLetters[0].Reason, deadLetters[1].Reason)
	}

	if n := r.Status().Partitions[0].DeadLetteredStreams; n != 1 {
		t.Errorf("%d streams are dead-lettered, want 1", n)
	}

	if ok, why := r.Ready(); !ok {
		t.Errorf("a dead-lettered stream makes the projection not ready: %s", why)
	}

	// The stream stays dead-lettered after a restart, and its later events are dead-lettered, too.
	stop()
	r, _ = start(t, config(t, log, sink))
	awaitReady(t, r)
	log.Append(t, "order", paid("bad"), paid("good"))
	poll.Until(t, "the other stream continues", func() bool { return len(sink.versions("good")) == 4 })
	if n := len(sink.deadLetters(partition0)); n != 4 {
		t.Errorf("got %d dead letters, want 4", n)
	}
}

func TestRetryDrainsInOrderBetweenBatches(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order")
	sink := newMemorySink()
	var broken atomic.Bool
	broken.Store(true)
	sink.before = func(_ context.Context, b *readmodel.Batch) error {
		for _, e := range b.Events {
			if e.Stream == "bad" && e.Version == 2 && broken.Load() {
				return &readmodel.RejectionError{Offset: e.Offset, Stream: e.Key(), Err: errors.New("refused")}
			}
		}

		return nil
	}
	log.Append(t, "order", placed("bad"), placed("good"), paid("bad"), shipped("bad"))
	r, _ := start(t, config(t, log, sink))
	awaitReady(t, r)
	log.Append(t, "order", logtest.One("bad", &orderv1.OrderDelivered{}), paid("good"))
	poll.Until(t, "the other stream continues", func() bool { return len(sink.versions("good")) == 2 })

	// The sink still rejects the event. Each retry mark causes one attempt, and the event stays dead-lettered.
	markAll(sink, partition0)
	poll.Until(t, "the attempt is counted", func() bool { return sink.deadLetters(partition0)[0].Attempts == 2 })
	deadLetters := sink.deadLetters(partition0)
	if diff := cmp.Diff([]string{"bad:2", "bad:0", "bad:0"}, streamsAndAttempts(deadLetters)); diff != "" {
		t.Errorf("dead letters (-want +got): %s", diff)
	}
	if slices.ContainsFunc(deadLetters, func(p readmodel.DeadLetter) bool { return p.Retry }) {
		t.Errorf("a mark is left: %+v", deadLetters)
	}

	broken.Store(false)
	markAll(sink, partition0)
	poll.Until(t, "the stream is drained", func() bool { return len(sink.versions("bad")) == 4 })
	if diff := cmp.Diff([]event.Version{1, 2, 3, 4}, sink.versions("bad")); diff != "" {
		t.Errorf("the drained stream: %s", diff)
	}

	log.Append(t, "order", paid("bad"))
	poll.Until(t, "the stream flows again", func() bool { return len(sink.versions("bad")) == 5 })
	if n := len(sink.deadLetters(partition0)); n != 0 {
		t.Errorf("%d dead letters are left, want none", n)
	}
}

func TestARetryThatIsRequestedAgainDuringItsFailureBeginsAnew(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order")
	log.Append(t, "order", placed("bad"), paid("bad"), paid("bad"), paid("bad"), paid("bad"))
	sink := newMemorySink()
	var isFixed atomic.Bool
	sink.before = func(_ context.Context, b *readmodel.Batch) error {
		if isFixed.Load() {
			return nil
		}

		if b.IsRetry {
			isFixed.Store(true)
			markAll(sink, partition0)
		}

		return rejectAll(b)
	}
	cfg := config(t, log, sink)
	cfg.BatchRecords = 2
	cfg.DeadLetterPollInterval = time.Nanosecond // a poll is due after each attempt
	start(t, cfg)
	poll.Until(t, "all events are dead-lettered", func() bool { return len(sink.deadLetters(partition0)) == 5 })

	sink.edit(partition0, func(s *partitionState) {
		first := s.deadLetters[0]
		first.Retry = true
		s.deadLetters[0] = first
	})

	poll.Until(t, "the events are applied in order", func() bool {
		return slices.Equal(sink.versions("bad"), []event.Version{1, 2, 3, 4, 5})
	})
}

func TestDroppedEventLeavesOneGap(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order")
	sink := newMemorySink()
	log.Append(t, "order", placed("bad"), garbage("bad"), shipped("bad"))
	r, _ := start(t, config(t, log, sink))
	awaitReady(t, r)
	sink.edit(partition0, func(s *partitionState) {
		for o, p := range s.deadLetters {
			p.Dropped = p.Attempts == 1
			p.Retry = p.Attempts == 0
			s.deadLetters[o] = p
		}
	})
	poll.Until(t, "the successor is drained over the gap", func() bool { return len(sink.versions("bad")) == 2 })
	if diff := cmp.Diff([]event.Version{1, 3}, sink.versions("bad")); diff != "" {
		t.Errorf("the stream: %s", diff)
	}

	if n := len(sink.deadLetters(partition0)); n != 0 {
		t.Errorf("%d dead letters are left, want none", n)
	}
}

// An event has no retry mark if it is dead-lettered while an operator drops the event before it. The event must not
// stay dead-lettered forever.
func TestDeadLetteredWhileItsHeadWasDropped(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order")
	sink := newMemorySink()
	log.Append(t, "order", placed("bad"), garbage("bad"), shipped("bad"))
	r, _ := start(t, config(t, log, sink))
	awaitReady(t, r)
	sink.edit(partition0, func(s *partitionState) {
		for o, p := range s.deadLetters {
			p.Dropped = p.Attempts == 1
			s.deadLetters[o] = p
		}
	})
	poll.Until(t, "the successor is drained over the gap", func() bool { return len(sink.versions("bad")) == 2 })
	if n := len(sink.deadLetters(partition0)); n != 0 {
		t.Errorf("%d dead letters are left, want none", n)
	}
}

func TestDropOfTheLastEventLeavesTheGapToTheNext(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order")
	sink := newMemorySink()
	log.Append(t, "order", placed("bad"), garbage("bad"))
	r, stop := start(t, config(t, log, sink))
	awaitReady(t, r)
	sink.edit(partition0, func(s *partitionState) {
		for o, p := range s.deadLetters {
			p.Dropped = true
			s.deadLetters[o] = p
		}
	})
	poll.Until(t, "the stream is no longer dead-lettered", func() bool {
		return r.Status().Partitions[0].DeadLetteredStreams == 0
	})
	stop() // the gap is remembered
	r, _ = start(t, config(t, log, sink))
	awaitReady(t, r)
	log.Append(t, "order", shipped("bad"), logtest.One("bad", &orderv1.OrderDelivered{}))
	poll.Until(t, "the stream flows", func() bool { return len(sink.versions("bad")) == 3 })
	if diff := cmp.Diff([]event.Version{1, 3, 4}, sink.versions("bad")); diff != "" {
		t.Errorf("the stream: %s", diff)
	}

	if n := len(sink.deadLetters(partition0)); n != 0 {
		t.Errorf("%d dead letters are left, want none", n)
	}
}

func TestManyDeadLettersDrainInSeveralBatches(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order")
	sink := newMemorySink()
	var broken atomic.Bool
	broken.Store(true)
	sink.before = func(_ context.Context, b *readmodel.Batch) error {
		if len(b.Events) > 500 && b.From == b.To {
			t.Errorf("a retry batch has %d events, want at most 500", len(b.Events))
		}

		for _, e := range b.Events {
			if e.Stream == "bad" && broken.Load() {
				return &readmodel.RejectionError{Offset: e.Offset, Stream: e.Key(), Err: errors.New("refused")}
			}
		}

		return nil
	}
	commands := []logtest.Command{placed("bad")}
	for range 3000 { // so that the dead letters are far apart in the log
		commands = append(commands, paid("bad"), paid("good"))
	}

	log.Append(t, "order", commands...)
	r, _ := start(t, config(t, log, sink))
	awaitReady(t, r)
	if n := len(sink.deadLetters(partition0)); n != 3001 {
		t.Fatalf("got %d dead letters, want 3001", n)
	}

	broken.Store(false)
	sink.edit(partition0, func(s *partitionState) {
		for o, p := range s.deadLetters {
			if p.Attempts == 1 { // only the rejected event is marked
				p.Retry = true
				s.deadLetters[o] = p
			}
		}
	})
	poll.Until(t, "the stream is drained", func() bool { return len(sink.versions("bad")) == 3001 })
	versions := sink.versions("bad")
	if !slices.IsSorted(versions) {
		t.Error("the drained events are out of order")
	}
}

func TestEachOutcomeOfALongStreamIsRetriedOnce(t *testing.T) {
	t.Parallel()
	const outcomes = 501 // one more than a batch of retries
	const partition = "order.outcomes/0"
	log := logtest.New(t, 1, "order")
	var commands []logtest.Command
	for i := range outcomes {
		commands = append(commands, logtest.Command{Stream: "bad", Outcome: fmt.Sprint("cmd-", i)})
	}

	log.Append(t, "order", commands...)
	sink := newMemorySink()
	sink.before = func(_ context.Context, b *readmodel.Batch) error {
		var rejections []error
		for _, o := range b.Outcomes {
			rejections = append(rejections,
				&readmodel.RejectionError{Outcome: true, Offset: o.Offset, Stream: "bad", Err: errors.New("a bug")})
		}

		return errors.Join(rejections...)
	}
	cfg := config(t, log, sink)
	cfg.Sources = []readmodel.Source{readmodel.Outcomes}
	start(t, cfg)
	poll.Until(t, "all outcomes are dead-lettered", func() bool {
		return len(sink.deadLetters(partition)) == outcomes
	})

	markAll(sink, partition)

	poll.Until(t, "the last outcome is retried", func() bool {
		return sink.deadLetters(partition)[outcomes-1].Attempts > 1
	})
	if attempts := sink.deadLetters(partition)[0].Attempts; attempts != 2 {
		t.Errorf("the first outcome has had %d attempts, want 2", attempts)
	}
}
