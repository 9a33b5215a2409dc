package reactors_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/engine/reactors"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/topology"
)

// These tests let a drop and a retry overlap. What has been dropped must not be sent afterwards.

func TestADroppedCommandIsNotSentAgainAfterALateFailure(t *testing.T) {
	t.Parallel()
	for name, sendAgain := range map[string]func(*testing.T, reactors.Config, *reactors.Reactor){
		"automatically": func(t *testing.T, cfg reactors.Config, _ *reactors.Reactor) {
			cfg.ResendAfter = 5 * time.Millisecond
			start(t, cfg)
		},
		"by a retry": func(t *testing.T, _ reactors.Config, r *reactors.Reactor) {
			sent, err := r.Retry(t.Context(), "", "")
			require.NoError(t, err)
			assert.Zero(t, sent)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			log, cfg := reactOnce(t, crediting("10"), "")
			r, err := reactors.New(cfg)
			require.NoError(t, err)
			sent, _, err := record.ParseCommand(commands(t, log)[0], "customer", false, nil)
			require.NoError(t, err)
			letter := record.DeadLetter{
				Cause: sent.Cause, CommandID: sent.ID, Command: sent.Type, Stream: "ada",
				Automatic: true,
			}
			fail := func() {
				letter.Cause.Failures++
				commit(t, log, letter.Record(topology.TopicsOf("", "customer").DeadLetters))
			}
			fail()
			dropped, err := r.Drop(t.Context(), "customer", "ada")
			require.NoError(t, err)
			require.Equal(t, 1, dropped)
			fail() // an attempt from before the drop

			sendAgain(t, cfg, r)

			poll.Until(t, "the dead letter is removed, or the command is sent", func() bool {
				return len(listDeadLetters(t, r)) == 0 || len(commands(t, log)) > 1
			})
			assert.Len(t, commands(t, log), 1)
		})
	}
}

func TestAnEventThatIsDroppedDuringALongRetryCausesNoCommand(t *testing.T) {
	t.Parallel()
	const kept = 500 // as many as one transaction retries
	log := logtest.New(t, 1, "order", "customer")
	var events []logtest.Command
	for i := range kept {
		events = append(events, paid(fmt.Sprint("o-", i), "kept"))
	}

	log.Append(t, "order", append(events, paid("last", "dropped"))...)
	var isFixed atomic.Bool
	var retries atomic.Int32
	isDropped := make(chan struct{})
	cfg := rejecting(config(t, log), func(string) error {
		if !isFixed.Load() {
			return errors.New("not yet")
		}

		retries.Add(1)
		<-isDropped
		return nil
	})
	cfg.BeginAt = consumers.Start
	cfg.DeadLetterPollInterval = time.Millisecond // shorter than a drop takes
	r, stop := start(t, cfg)
	poll.Until(t, "all are dead-lettered", func() bool { return r.Status().DeadLetteredEvents == kept+1 })
	stop() // so that the reactor reads all marks at once
	isFixed.Store(true)
	_, err := r.Retry(t.Context(), "", "")
	require.NoError(t, err)
	r, _ = start(t, cfg)
	poll.Until(t, "the retry has begun", func() bool { return retries.Load() > 0 })

	mustMark(t, 1, r.Drop, "last")
	close(isDropped)

	poll.Until(t, "nothing is dead-lettered", func() bool { return r.Status().DeadLettered == 0 })
	assert.NotContains(t, customers(t, log), "dropped")
}

func TestARetryKeepsADropBehindAnOpenTransaction(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order", "customer")
	log.Append(t, "order", paid("o-1", "c-1"))
	cfg := rejecting(config(t, log), func(string) error { return errors.New("never") })
	cfg.BeginAt = consumers.Start
	r, stop := start(t, cfg)
	poll.Until(t, "the event is dead-lettered", func() bool { return r.Status().DeadLettered == 1 })
	stop()

	// Another writer's transaction begins between the drop's read and its write.
	topic := topology.TopicsOf("", "order").DeadLetters
	other, err := kgo.NewClient(append(log.Client(), kgo.TransactionalID("other"))...)
	require.NoError(t, err)
	defer other.Close()
	require.NoError(t, other.BeginTransaction())
	require.NoError(t, other.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Key: []byte("other@0")}).FirstErr())
	deadLetteredAt := listDeadLetters(t, r)[0].DeadLetteredAt.Format(time.RFC3339Nano)
	writeRecord(t, log, "purchases-0", `{"format":1,"deadLetteredAt":"`+deadLetteredAt+`"}`)

	// The transaction ends once the retry has returned, or has asked for the offsets so often that it must be waiting.
	const requestsWithoutWaiting = 10
	var requests atomic.Int32
	log.Cluster.ControlKey(int16(kmsg.ListOffsets), func(kmsg.Request) (kmsg.Response, error, bool) {
		log.Cluster.KeepControl()
		requests.Add(1)
		return nil, nil, false
	})
	var count int
	retried := make(chan error, 1)
	go func() {
		var err error
		count, err = r.Retry(t.Context(), "", "")
		retried <- err
	}()
	poll.Until(t, "the retry waits", func() bool {
		return requests.Load() > requestsWithoutWaiting || len(retried) > 0
	})
	require.NoError(t, other.EndTransaction(t.Context(), kgo.TryCommit))

	require.NoError(t, <-retried)
	assert.Zero(t, count, "the retry must have waited for the transaction, and seen the drop")
	assert.True(t, listDeadLetters(t, r)[0].Dropped)
}

func TestADropOutlastsAnAttemptThatFailsAfterIt(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		drop func(context.Context, *reactors.Reactor) (int, error)
		sent []string
	}{
		"of one event": {
			drop: func(ctx context.Context, r *reactors.Reactor) (int, error) { return r.Drop(ctx, "order", "o-1") },
			sent: []string{"c-2"},
		},
		"of all events": {
			drop: func(ctx context.Context, r *reactors.Reactor) (int, error) { return r.DropAll(ctx) },
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			log := logtest.New(t, 1, "order", "customer")
			log.Append(t, "order", paid("o-1", "c-1"), paid("o-1", "c-2"))
			var calls atomic.Int32
			isDropped := make(chan struct{})
			cfg := rejecting(config(t, log), func(string) error {
				switch calls.Add(1) {
				case 1:
					return errors.New("the first attempt fails")
				case 2:
					<-isDropped
					return errors.New("the retry fails")
				default:
					return nil
				}
			})
			cfg.BeginAt = consumers.Start
			r, _ := start(t, cfg)
			poll.Until(t, "both events are dead letters", func() bool { return len(listDeadLetters(t, r)) == 2 })
			mustMark(t, 2, r.Retry, "o-1")
			poll.Until(t, "the retry has begun", func() bool { return calls.Load() == 2 })

			_, err := test.drop(t.Context(), r)
			close(isDropped)
			require.NoError(t, err)

			poll.Until(t, "the retry has failed", func() bool {
				letters := listDeadLetters(t, r)
				return len(letters) == 0 || letters[0].Attempts == 2
			})
			_, err = r.Retry(t.Context(), "", "")
			require.NoError(t, err)
			poll.Until(t, "nothing is dead-lettered", func() bool { return r.Status().DeadLettered == 0 })
			assertSent(t, log, test.sent...)
		})
	}
}

func TestADropBehindAnUnfinishedDropOfAllIsRefused(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order", "customer")
	r, err := reactors.New(config(t, log))
	require.NoError(t, err)
	writeCommitted(t, log, "purchases@0", `{"format":1,"stream":"o-1","version":1,"attempts":1}`)
	_, err = r.DropAll(t.Context())
	require.NoError(t, err)
	writeCommitted(t, log, "purchases@1", `{"format":1,"stream":"o-1","version":2}`)

	_, err = r.Drop(t.Context(), "order", "o-1")

	require.ErrorIs(t, err, event.ErrInvalid)
}
