package reactors_test

import (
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
	"github.com/cqrsflow/cqrsflow/consumers/internal/reactors"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/topology"
)

// These tests let a drop and a retry overlap. What has been dropped must not be sent afterwards.

func TestADroppedCommandIsNotSentAgainAfterALateFailure(t *testing.T) {
	t.Parallel()
	log, cfg := reactOnce(t, crediting("10"), "")
	r, err := reactors.New(cfg)
	require.NoError(t, err)
	deadLetterCommand(t, log, commands(t, log)[0], true)
	failed := listJobs(t, r)
	require.NoError(t, change(t, r, jobs.Drop, failed...))
	deadLetterCommand(t, log, commands(t, log)[0], true) // an attempt from before the drop

	requireStates(t, r, jobs.Dropped)
	require.NoError(t, r.ChangeJobs(t.Context(), jobs.Retry, failed))

	end := func() int64 {
		return log.Cluster.PartitionInfo(topology.TopicsOf("", "customer").DeadLetters, 0).HighWatermark
	}
	before := end()
	cfg.ResendAfter = 5 * time.Millisecond
	_, stop := start(t, cfg)
	poll.Until(t, "the dead letter is removed, or the command is sent", func() bool {
		return end() > before || len(commands(t, log)) > 1
	})
	stop()
	assert.Len(t, commands(t, log), 1)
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
	require.NoError(t, retryAll(t, r))
	r, _ = start(t, cfg)
	poll.Until(t, "the retry has begun", func() bool { return retries.Load() > 0 })

	changeStream(t, r, jobs.Drop, "last")
	close(isDropped)

	poll.Until(t, "nothing is dead-lettered", func() bool { return r.Status().Jobs.Total() == 0 })
	assert.NotContains(t, customers(t, log), "dropped")
}

func TestARetryKeepsADropBehindAnOpenTransaction(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order", "customer")
	log.Append(t, "order", paid("o-1", "c-1"))
	cfg := rejecting(config(t, log), func(string) error { return errors.New("never") })
	cfg.BeginAt = consumers.Start
	r, stop := start(t, cfg)
	poll.Until(t, "the event is dead-lettered", func() bool { return r.Status().Jobs.Dead == 1 })
	stop()

	// Another writer's transaction begins between the drop's read and its write.
	topic := topology.TopicsOf("", "order").DeadLetters
	other, err := kgo.NewClient(append(log.Client(), kgo.TransactionalID("other"))...)
	require.NoError(t, err)
	defer other.Close()
	require.NoError(t, other.BeginTransaction())
	require.NoError(t, other.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Key: []byte("other@0")}).FirstErr())
	dead := listJobs(t, r)[0]
	deadLetteredAt := dead.Since.Format(time.RFC3339Nano)
	writeRecord(t, log, "purchases-0", `{"format":1,"deadLetteredAt":"`+deadLetteredAt+`"}`)

	// The transaction ends once the retry has returned, or has asked for the offsets so often that it must be waiting.
	const requestsWithoutWaiting = 10
	var requests atomic.Int32
	log.Cluster.ControlKey(int16(kmsg.ListOffsets), func(kmsg.Request) (kmsg.Response, error, bool) {
		log.Cluster.KeepControl()
		requests.Add(1)
		return nil, nil, false
	})
	retried := make(chan error, 1)
	go func() { retried <- change(t, r, jobs.Retry, dead) }()
	poll.Until(t, "the retry waits", func() bool {
		return requests.Load() > requestsWithoutWaiting || len(retried) > 0
	})
	require.NoError(t, other.EndTransaction(t.Context(), kgo.TryCommit))

	require.ErrorContains(t, <-retried, "has been dropped", "the retry must have waited for the transaction")
	assertDeadLetters(t, r)
}

func TestADropOutlastsAnAttemptThatFailsAfterIt(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		dropped int
		sent    []string
	}{
		"of one event":  {dropped: 1, sent: []string{"c-2"}},
		"of all events": {dropped: 2},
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
			r, stop := start(t, cfg)
			poll.Until(t, "both events are dead letters", func() bool { return len(listDeadLetters(t, r)) == 2 })
			changeStream(t, r, jobs.Retry, "o-1")
			poll.Until(t, "the retry has begun", func() bool { return calls.Load() == 2 })

			err := change(t, r, jobs.Drop, listJobs(t, r)[:test.dropped]...)
			close(isDropped)
			require.NoError(t, err)

			const transactions = 3 // two failures and the drop
			poll.Until(t, "the drop has been carried out", func() bool {
				return r.Status().Transactions >= transactions && r.Status().Jobs.Total() == 0
			})
			stop()
			assertSent(t, log, test.sent...)
		})
	}
}
