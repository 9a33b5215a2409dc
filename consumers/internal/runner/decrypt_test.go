package runner_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/testkit/ciphertest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

func placedEncrypted(t *testing.T, stream string) logtest.Command {
	return ciphertest.Encrypted(t, stream, &orderv1.OrderPlaced{Customer: "c-1"})
}

func TestPartitionWaitsForKeys(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 2, "order")
	secret, public := streamIn(log, 0, "secret"), streamIn(log, 1, "public")
	log.Append(t, "order", placedEncrypted(t, secret), placed(public))
	sink := newMemorySink()
	cipher := ciphertest.NewUnavailable()
	cfg := config(t, log, sink)
	cfg.Cipher = cipher
	cfg.UnreadyAfter = time.Millisecond

	began := time.Now()
	r, _ := start(t, cfg)
	cipher.AwaitFailures(t)
	poll.Until(t, "the other partition continues", func() bool { return sink.count() == 1 })
	poll.Until(t, "the status has the reason", func() bool {
		return strings.Contains(r.Status().Reason, "the key is missing")
	})
	require.Empty(t, sink.versions(event.StreamID(secret)))
	require.LessOrEqual(t, cipher.Failures.Load(), int64(2*time.Since(began)/cfg.RetryMin)+1, "attempts without pauses")

	cipher.Unavailable.Store(false)
	awaitReady(t, r)
	require.Equal(t, []event.Version{1}, sink.versions(event.StreamID(secret)))
	require.Empty(t, sink.deadLetters(partition0))
}

// appendAroundEncrypted appends a clear, an encrypted and another clear event. Only the encrypted one is in
// partition 0.
func appendAroundEncrypted(t *testing.T, log *logtest.Log) (streams []event.StreamID) {
	for _, command := range []logtest.Command{
		placed(streamIn(log, 1, "before")),
		placedEncrypted(t, streamIn(log, 0, "secret")),
		placed(streamIn(log, 1, "after")),
	} {
		streams = append(streams, log.Append(t, "order", command)[0].Stream)
	}

	return streams
}

func TestOrderedRunnerKeepsItsOrderWithoutKeys(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 2, "order", "customer")
	want := appendAroundEncrypted(t, log)
	sink := newJointSink()
	cipher := ciphertest.NewUnavailable()
	cfg := orderedConfig(t, log, sink)
	cfg.Cipher = cipher

	start(t, cfg)
	cipher.AwaitFailures(t)
	cipher.Unavailable.Store(false)
	sink.expect(t, want)
}

// During the update that adds personal data, a process of the earlier release can meet an encrypted event.
func TestRunnerWithoutCipherLeavesTheEventToItsSuccessor(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 2, "order", "customer")
	want := appendAroundEncrypted(t, log)
	sink := newJointSink()
	cfg := orderedConfig(t, log, sink)

	old, stop := start(t, cfg)
	poll.Until(t, "the partition stops", func() bool {
		return strings.Contains(old.Status().Reason, "personaldata.Part()")
	})
	stop()

	cfg.Cipher = &ciphertest.Cipher{}
	start(t, cfg)
	sink.expect(t, want)
	require.Empty(t, sink.deadLetters(partition0))
}

func TestAlteredEventIsDeadLettered(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order")
	log.Append(t, "order", ciphertest.Altered("altered", &orderv1.OrderPlaced{}), placedEncrypted(t, "intact"))
	sink := newMemorySink()
	cfg := config(t, log, sink)
	cfg.Cipher = &ciphertest.Cipher{}

	r, _ := start(t, cfg)
	awaitReady(t, r)
	require.Empty(t, sink.versions("altered"))
	require.Len(t, sink.versions("intact"), 1)
	require.Contains(t, sink.deadLetters(partition0)[0].Reason, "has been altered")
}

func TestRetriedDeadLetterWaitsForKeys(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order")
	log.Append(t, "order", placedEncrypted(t, "secret"))
	sink := newMemorySink()
	var fixed atomic.Bool
	sink.before = func(_ context.Context, b *readmodel.Batch) error {
		if len(b.Events) == 0 || fixed.Load() {
			return nil
		}

		return &readmodel.RejectionError{
			Offset: b.Events[0].Offset, Stream: b.Events[0].Key(),
			Err: errors.New("a bug"),
		}
	}
	cipher := &ciphertest.Cipher{}
	cfg := config(t, log, sink)
	cfg.Cipher = cipher
	r, _ := start(t, cfg)
	awaitReady(t, r)

	fixed.Store(true)
	cipher.Unavailable.Store(true)
	markAll(sink, partition0)
	cipher.AwaitFailures(t)

	cipher.Unavailable.Store(false)
	poll.Until(t, "the retry succeeds without another request", func() bool {
		return slices.Equal(sink.versions("secret"), []event.Version{1})
	})
}
