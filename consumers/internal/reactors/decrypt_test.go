package reactors_test

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/testkit/ciphertest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

func paidEncrypted(t *testing.T, order, customer string) logtest.Command {
	return ciphertest.Encrypted(t, order, paid(order, customer).Events[0])
}

func awaitCommand(t *testing.T, log *logtest.Log) {
	t.Helper()
	poll.Until(t, "a command is sent", func() bool { return len(commands(t, log)) > 0 })
}

func TestReactorWaitsForKeys(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order", "customer")
	log.Append(t, "order", paidEncrypted(t, "o-1", "ada"))
	cfg := config(t, log)
	cfg.BeginAt = consumers.Start

	// A process of the release before personal data leaves the event to its successor.
	old, stop := start(t, cfg)
	poll.Until(t, "the old release waits", func() bool {
		return strings.Contains(old.Status().Reason, "personaldata.Part()")
	})
	stop()

	cipher := ciphertest.NewUnavailable()
	cfg.Cipher = cipher
	r, _ := start(t, cfg)
	cipher.AwaitFailures(t)
	require.Contains(t, r.Status().Reason, "the key is missing")
	failingSince := r.Status().Failing
	cipher.AwaitFailures(t)
	require.Equal(t, failingSince, r.Status().Failing, "the failure must last between the attempts")
	assertSent(t, log)

	cipher.Unavailable.Store(false)
	awaitCommand(t, log)
	assertSent(t, log, "ada")
	assertDeadLetters(t, r)
	poll.Until(t, "the failure has ended", func() bool { return r.Status().Failing.IsZero() })
}

func TestAlteredEventIsDeadLettered(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order", "customer")
	log.Append(t, "order", ciphertest.Altered("o-1", &orderv1.OrderPaid{}), paidEncrypted(t, "o-2", "ada"))
	cfg := config(t, log)
	cfg.BeginAt = consumers.Start
	cfg.Cipher = &ciphertest.Cipher{}

	r, _ := start(t, cfg)
	awaitCommand(t, log)
	assertSent(t, log, "ada")
	poll.Until(t, "there is a dead letter", func() bool { return len(listDeadLetters(t, r)) == 1 })
	require.Contains(t, listDeadLetters(t, r)[0].Error, "has been altered")
}

func TestRetriedDeadLetterWaitsForKeys(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order", "customer")
	log.Append(t, "order", paidEncrypted(t, "o-1", "ada"))
	var fixed atomic.Bool
	cfg := rejecting(config(t, log), func(string) error {
		if fixed.Load() {
			return nil
		}

		return errors.New("a bug")
	})
	cfg.BeginAt = consumers.Start
	cipher := &ciphertest.Cipher{}
	cfg.Cipher = cipher
	r, _ := start(t, cfg)
	poll.Until(t, "there is a dead letter", func() bool { return len(listDeadLetters(t, r)) == 1 })

	fixed.Store(true)
	cipher.Unavailable.Store(true)
	changeStream(t, r, jobs.Retry, "o-1")
	cipher.AwaitFailures(t)

	cipher.Unavailable.Store(false)
	awaitCommand(t, log)
	assertSent(t, log, "ada")
}
