package reactors_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/engine/reactors"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/testkit/ciphertest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/wire/codec"
	"github.com/cqrsflow/cqrsflow/topology"
)

// deadLetterCommand dead-letters a command, as a processor does after it has failed to decide the command.
func deadLetterCommand(t *testing.T, log *logtest.Log, rec *kgo.Record, automatic bool) {
	t.Helper()
	c, _, _ := record.ParseCommand(rec, "customer", false, nil)
	c.Cause.Failures++
	p := record.DeadLetter{
		Cause:          c.Cause,
		CommandID:      c.ID,
		Command:        c.Type,
		Partition:      rec.Partition,
		Stream:         c.Address().Key(),
		Offset:         rec.Offset,
		Automatic:      automatic,
		DeadLetteredAt: time.Now(),
	}
	commit(t, log, p.Record(topology.TopicsOf("", "customer").DeadLetters))
}

func TestDeadLetteredCommandsAreSentAgain(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 2, "order", "customer")
	log.Append(t, "order", paid("o-1", "ada"))
	cfg := config(t, log)
	cfg.BeginAt = consumers.Start
	cfg.ResendAfter = 5 * time.Millisecond
	r, _ := start(t, cfg)
	await := func(n int) []*kgo.Record {
		t.Helper()
		logtest.Until(t, "the command is sent", func() bool { return len(commands(t, log)) >= n })
		all := commands(t, log)
		if len(all) != n || len(countByID(all)) != 1 {
			t.Fatalf("want %d commands with the same ID: %v", n, countByID(all))
		}

		return all
	}
	deadLetterCommand(t, log, await(1)[0], true)
	deadLetterCommand(t, log, await(2)[1], false) // now it waits for an operator
	list := listDeadLetters(t, r)
	require.Len(t, list, 1)
	require.Equal(t, reactors.Commands, list[0].Source)
	require.EqualValues(t, "ada", list[0].Stream)
	require.EqualValues(t, 2, list[0].Attempts)

	if n, err := r.Retry(t.Context(), "", ""); n != 1 || err != nil {
		t.Fatalf("Retry: %d, %v, want 1 command", n, err)
	}

	await(3)
	if n, err := r.Drop(t.Context(), "customer", "ada"); n != 1 || err != nil {
		t.Fatalf("Drop: %d, %v, want 1 command", n, err)
	}

	assertDeadLetters(t, r)
}

// paying returns a reaction that sends a command of one type to each of the customers.
func paying(commandType string, customers ...event.StreamID) reactors.Reaction {
	return func(*event.Recorded) (commands []reactors.Command, _ error) {
		for _, customer := range customers {
			to := event.Address{Aggregate: "customer", Stream: customer}
			commands = append(commands,
				reactors.Command{To: to, Type: commandType, ContentType: codec.ContentTypeProtobuf, Data: []byte{}})
		}

		return commands, nil
	}
}

func TestDeadLetteredCommandIsNotReplacedByAnother(t *testing.T) {
	t.Parallel()
	const pay = "customer.v1.RecordPurchase"
	log := logtest.New(t, 1, "order", "customer")
	log.Append(t, "order", paidEncrypted(t, "o-1", "ada"))
	cfg := config(t, log)
	cfg.BeginAt = consumers.Start
	cfg.Cipher = &ciphertest.Cipher{}
	cfg.React = paying(pay, "a", "b", "c")
	_, stop := start(t, cfg)
	awaitCommand(t, log)
	stop()
	deadLetterCommand(t, log, commands(t, log)[1], true)

	for name, test := range map[string]struct {
		react  reactors.Reaction
		erased bool
		reason string
	}{
		"erased event":                        {paying(pay, "a", "b", "c"), true, "have been erased"},
		"an earlier command is omitted":       {paying(pay, "b", "c"), false, "does not cause the same commands"},
		"one command fewer, the same stream":  {paying(pay, "b", "b"), false, "does not cause the same commands"},
		"another type in the command's place": {paying("customer.v1.Other", "a", "b", "c"), false, "does not cause"},
	} {
		t.Run(name, func(t *testing.T) {
			cipher := &ciphertest.Cipher{}
			cipher.Erased.Store(test.erased)
			changed := cfg
			changed.Cipher = cipher
			changed.AcceptErased = true
			changed.React = test.react
			r, err := reactors.New(changed)
			require.NoError(t, err)

			_, err = r.Retry(t.Context(), "", "")
			require.ErrorContains(t, err, test.reason)
			require.Len(t, commands(t, log), 3, "no further command may be sent")
			require.Len(t, listDeadLetters(t, r), 1, "the dead letter must remain")
		})
	}

	t.Run("the order of commands to different streams does not matter", func(t *testing.T) {
		changed := cfg
		changed.React = paying(pay, "a", "c", "b")
		r, err := reactors.New(changed)
		require.NoError(t, err)

		_, err = r.Retry(t.Context(), "", "")
		require.NoError(t, err)
		sent := commands(t, log)
		require.Len(t, sent, 4)
		require.Equal(t, "b", string(sent[3].Key))
	})
}

func TestOnlyAnOperatorRedirectsACommand(t *testing.T) {
	t.Parallel()
	const pay = "customer.v1.RecordPurchase"
	log := logtest.New(t, 1, "order", "customer")
	log.Append(t, "order", paid("o-1", "ada"))
	cfg := config(t, log)
	cfg.BeginAt = consumers.Start
	cfg.React = paying(pay, "wrong")
	_, stop := start(t, cfg)
	awaitCommand(t, log)
	stop()
	deadLetterCommand(t, log, commands(t, log)[0], true)

	var derived atomic.Int64
	cfg.React = func(e *event.Recorded) ([]reactors.Command, error) {
		derived.Add(1)
		return paying(pay, "right")(e)
	}
	cfg.ResendAfter = 5 * time.Millisecond
	r, stop := start(t, cfg)
	logtest.Until(t, "the automatic retry has derived the command", func() bool { return derived.Load() > 0 })
	require.Len(t, listDeadLetters(t, r), 1, "the dead letter must wait for an operator")
	stop()
	assertSent(t, log, "wrong")

	_, err := r.Retry(t.Context(), "", "")
	require.NoError(t, err)
	assertSent(t, log, "wrong", "right")
	assertDeadLetters(t, r)
}
