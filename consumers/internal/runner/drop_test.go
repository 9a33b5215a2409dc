package runner_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// These tests drop a dead letter after its retry has begun. The dropped event must not be applied afterwards.

// rejectAll rejects each event of a batch. It returns nil for a batch without events.
func rejectAll(batch *readmodel.Batch) error {
	var rejections []error
	for i := range batch.Events {
		rejections = append(rejections, readmodel.Reject(&batch.Events[i], errors.New("a bug")))
	}

	return errors.Join(rejections...)
}

// markAll marks all dead letters of a partition to be retried.
func markAll(sink *memorySink, partition string) {
	sink.edit(partition, func(s *partitionState) {
		for offset, letter := range s.deadLetters {
			letter.Retry = true
			s.deadLetters[offset] = letter
		}
	})
}

// dropStream drops the dead letters of a stream in partition0.
func dropStream(sink *memorySink, stream event.StreamKey) {
	sink.edit(partition0, func(s *partitionState) {
		for offset, letter := range s.deadLetters {
			if letter.Stream == stream {
				letter.Dropped = true
				s.deadLetters[offset] = letter
			}
		}
	})
}

// awaitNoDeadLetters waits until the runner has applied or forgotten all dead letters of its only partition.
func awaitNoDeadLetters(t *testing.T, r *runner.Runner) {
	t.Helper()
	poll.Until(t, "no stream is dead-lettered", func() bool {
		return r.Status().Partitions[0].DeadLetteredStreams == 0
	})
}

func TestAnEventThatIsDroppedAfterAnUnsuccessfulRetryIsNotApplied(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		result  error
		ordered bool
	}{
		"failed":                    {result: event.ErrUnavailable},
		"held":                      {result: runner.ErrHeld},
		"failed in an ordered lane": {result: event.ErrUnavailable, ordered: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			log := logtest.New(t, 1, "order")
			log.Append(t, "order", placed("dropped"), placed("kept"))
			joint := newJointSink()
			sink := joint.memorySink
			var isFixed, isDropped atomic.Bool
			sink.before = func(_ context.Context, batch *readmodel.Batch) error {
				switch {
				case !isFixed.Load():
					return rejectAll(batch)
				case len(batch.Events) > 0 && isDropped.CompareAndSwap(false, true):
					dropStream(sink, "dropped")
					return tc.result
				default:
					return nil
				}
			}
			cfg := config(t, log, joint)
			cfg.Ordered = tc.ordered
			cfg.DeadLetterPollInterval = time.Second // much longer than the pause before the repetition
			r, _ := start(t, cfg)
			poll.Until(t, "both streams are dead-lettered", func() bool {
				return len(sink.deadLetters(partition0)) == 2
			})

			isFixed.Store(true)
			markAll(sink, partition0)

			poll.Until(t, "the other retry succeeds", func() bool { return len(sink.versions("kept")) == 1 })
			awaitNoDeadLetters(t, r)
			assert.Empty(t, sink.versions("dropped"))
		})
	}
}

func TestADropEndsARetryThatKeepsFailing(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order")
	log.Append(t, "order", placed("bad"))
	sink := newMemorySink()
	var isRetried atomic.Bool
	sink.before = func(_ context.Context, batch *readmodel.Batch) error {
		switch {
		case !isRetried.Load():
			return rejectAll(batch)
		case slices.ContainsFunc(batch.Events, func(e event.Recorded) bool { return e.Stream == "bad" }):
			return event.ErrUnavailable
		default:
			return nil
		}
	}
	r, _ := start(t, config(t, log, sink))
	awaitReady(t, r)
	isRetried.Store(true)
	markAll(sink, partition0)
	poll.Until(t, "the retry fails", func() bool { return r.Status().Partitions[0].State == runner.Retrying })

	dropStream(sink, "bad")

	poll.Until(t, "the partition is live", func() bool { return r.Status().Partitions[0].State == runner.Live })
	log.Append(t, "order", placed("good"))
	poll.Until(t, "the partition continues", func() bool { return len(sink.versions("good")) == 1 })
}

func TestAnEventThatIsDroppedDuringALongRetryIsNotApplied(t *testing.T) {
	t.Parallel()
	const streams = 10
	last := fmt.Sprint("o-", streams)
	log := logtest.New(t, 1, "order")
	for i := range streams {
		log.Append(t, "order", placed(fmt.Sprint("o-", i+1)))
	}

	sink := newMemorySink()
	var isFixed atomic.Bool
	sink.before = func(_ context.Context, batch *readmodel.Batch) error {
		if !isFixed.Load() {
			return rejectAll(batch)
		}

		if len(batch.Events) > 0 {
			dropStream(sink, event.StreamKey(last))
		}

		return nil
	}
	cfg := config(t, log, sink)
	cfg.BatchRecords = 2
	cfg.DeadLetterPollInterval = time.Microsecond // a poll is due after each batch
	r, _ := start(t, cfg)
	poll.Until(t, "all streams are dead-lettered", func() bool {
		return len(sink.deadLetters(partition0)) == streams
	})

	isFixed.Store(true)
	markAll(sink, partition0)

	poll.Until(t, "the other retries succeed", func() bool { return sink.count() >= streams-1 })
	awaitNoDeadLetters(t, r)
	assert.Empty(t, sink.versions(event.StreamID(last)))
}

func TestARetryWaitsWhileItsDeadLettersCannotBeRead(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order")
	log.Append(t, "order", placed("dropped"), placed("kept"))
	sink := newMemorySink()
	var isFixed, isDropped, isUnreadable atomic.Bool
	var failedReads atomic.Int32
	sink.onDeadLetters = func() error {
		if !isUnreadable.Load() {
			return nil
		}

		failedReads.Add(1)
		return event.ErrUnavailable
	}
	sink.before = func(_ context.Context, batch *readmodel.Batch) error {
		switch {
		case !isFixed.Load():
			return rejectAll(batch)
		case len(batch.Events) > 0 && isDropped.CompareAndSwap(false, true):
			dropStream(sink, "dropped")
			isUnreadable.Store(true)
			return event.ErrUnavailable
		default:
			return nil
		}
	}
	r, _ := start(t, config(t, log, sink))
	awaitReady(t, r)
	isFixed.Store(true)
	markAll(sink, partition0)
	poll.Until(t, "the read fails repeatedly", func() bool { return failedReads.Load() > 1 || sink.count() > 0 })

	isUnreadable.Store(false)

	poll.Until(t, "the other retry succeeds", func() bool { return len(sink.versions("kept")) == 1 })
	awaitNoDeadLetters(t, r)
	assert.Empty(t, sink.versions("dropped"))
}

func TestAnEventThatIsDroppedDuringTheRejectionOfAnotherIsNotApplied(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order")
	log.Append(t, "order", placed("rejected"), placed("dropped"))
	sink := newMemorySink()
	sink.before = func(_ context.Context, batch *readmodel.Batch) error {
		switch {
		case !batch.IsRetry:
			return rejectAll(batch)
		case len(batch.Events) > 0 && batch.Events[0].Stream == "rejected":
			dropStream(sink, "dropped")
			return readmodel.Reject(&batch.Events[0], errors.New("another bug"))
		default:
			return nil
		}
	}
	cfg := config(t, log, sink)
	cfg.DeadLetterPollInterval = time.Nanosecond // a poll is due after each attempt
	r, _ := start(t, cfg)
	awaitReady(t, r)

	markAll(sink, partition0)

	poll.Until(t, "the retry has ended", func() bool { return sink.deadLetters(partition0)[0].Attempts == 2 })
	assert.Empty(t, sink.versions("dropped"))
}
