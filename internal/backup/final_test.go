//go:build integration || full

package backup

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/saga"
)

func TestFinalBackup(t *testing.T) {
	t.Parallel()
	live := newFixture(t, 1, saga.Parts(false))
	dir, stores := t.TempDir(), t.TempDir()
	publish := func(ctx context.Context) error {
		command := &kgo.Record{
			Topic:   live.topics("purse").Commands,
			Key:     []byte("a"),
			Headers: []kgo.RecordHeader{{Key: "ce_id", Value: []byte("from-a-service")}},
		}
		return live.client.ProduceSync(ctx, command).FirstErr()
	}
	awaitIdle := func() {
		poll.Until(t, "the processor has left", func() bool { return live.topology.CheckIdle(t.Context()) == nil })
	}
	pausesAfterRestore := func() map[string]operator.Pause {
		restored := newFixture(t, 1, saga.Parts(false))
		restored.restore(Options{Path: dir})
		state, err := consumerstate.New(restored.client, nil, "").Read(t.Context())
		require.NoError(t, err)
		return state.Pauses
	}
	stop := live.startProcessor(stores)
	live.send("", "purse/a", &schoolv1.Transfer{To: "a", Amount: 1})

	t.Run("it needs a stopped system", func(t *testing.T) {
		_, err := TakeFinal(t.Context(), live.System, dir)
		assert.ErrorIs(t, err, event.ErrConfig)
		assert.ErrorContains(t, err, "stop every role first")
	})

	stop()
	awaitIdle()
	require.NoError(t, publish(t.Context()), "a failed final backup must leave the topic open")

	t.Run("an ordinary backup expects undecided commands", func(t *testing.T) {
		assert.Empty(t, live.take(dir).Warnings)
	})

	t.Run("it warns of undecided commands", func(t *testing.T) {
		taken, err := TakeFinal(t.Context(), live.System, dir)
		require.NoError(t, err)
		require.Len(t, taken.Warnings, 1)
		assert.Contains(t, taken.Warnings[0], "1 commands in cqrsflow.purse.commands were not decided")
		assert.True(t, pausesAfterRestore()["credits"].Automatic)
	})

	t.Run("Kafka acknowledges no further command", func(t *testing.T) {
		assert.ErrorIs(t, publish(t.Context()), kerr.MessageTooLarge)
	})

	t.Run("the warning ends when the commands are decided", func(t *testing.T) {
		_, openErr := live.topology.OpenCommands(t.Context())
		require.NoError(t, openErr)
		stop := live.startProcessor(stores)
		live.send("", "purse/a", &schoolv1.Transfer{To: "a", Amount: 1})
		stop()
		awaitIdle()

		taken, err := TakeFinal(t.Context(), live.System, dir)
		require.NoError(t, err)
		assert.Empty(t, taken.Warnings)
		assert.Empty(t, pausesAfterRestore(), "a clean migration loses nothing")
	})
}

func TestNewAddressesNeedDrainedSubscribers(t *testing.T) {
	mails := consumerinfo.Description{Name: "mails", Kind: consumerinfo.Subscriber}
	mails.Reads = map[string][]string{"purse": {"Sent"}}
	pending := consumerinfo.Pending{Offsets: []event.Position{{Aggregate: "purse", Offset: 1}}}
	check := func(tenant string, offset int64) error {
		var r Restorer
		r.tenant = tenant
		e := &event.Envelope{Aggregate: "purse", Stream: "a", Type: "Sent", Offset: offset}
		consumer := resumedConsumer{Progress: consumerinfo.NewProgress(mails, pending)}
		return r.checkDrained(consumer, consumerinfo.RestoredEvent{Log: "purse", Original: e, Restored: e})
	}

	assert.NoError(t, check("", 1))
	assert.NoError(t, check("acme", 0))
	assert.ErrorContains(t, check("acme", 1), "let it catch up")
}
