package cli

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/testkit/ciphertest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/topology"
)

func TestShowADeadLetteredCommand(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order", "customer")
	log.Append(t, "order", ciphertest.Encrypted(t, "o-1", &orderv1.OrderPaid{Customer: "ada"}))
	command := wire.Command{ID: "c-1", Type: "customer.v1.RecordPurchase", Aggregate: "customer", Stream: "ada"}
	rec := new(record.Encoder).Command(
		&command, topology.TopicsOf("", "customer").Commands, 0, record.JSON, []byte(`{"order": "o-1"}`))
	client, err := kgo.NewClient(log.Client()...)
	require.NoError(t, err)
	defer client.Close()
	require.NoError(t, client.ProduceSync(t.Context(), rec).FirstErr())

	show := func(t *testing.T, isErased bool, commandID string, cause event.Position) jobContent {
		t.Helper()
		cipher := &ciphertest.Cipher{}
		cipher.Erased.Store(isErased)
		reader := jobReader{program: documentedProgram(), kafka: log.Client(), cipher: cipher}
		subject := jobs.Subject{
			Source: jobs.SourceCommands, Log: "customer", Stream: "ada", CommandID: commandID, Type: command.Type,
		}
		shown, err := reader.read(t.Context(), jobs.Job{Subject: subject, Cause: cause})
		require.NoError(t, err)
		require.Equal(t, command.Type, shown.Content.Type)
		return shown
	}
	paid := event.Position{Aggregate: "order"}

	t.Run("with its event", func(t *testing.T) {
		shown := show(t, false, command.ID, paid)
		require.Contains(t, string(shown.Content.Data), "o-1", shown.Content.Problem)
		require.Equal(t, "order.v1.OrderPaid", shown.Event.Type)
		require.Contains(t, string(shown.Event.Data), "ada")
	})

	t.Run("an erasure hides the body", func(t *testing.T) {
		shown := show(t, true, command.ID, paid)
		require.Empty(t, shown.Content.Data)
		require.Empty(t, shown.Content.Bytes)
	})

	t.Run("another command has its offset", func(t *testing.T) {
		shown := show(t, false, "restored", paid)
		require.Equal(t, "the commands topic no longer has the command", shown.Content.Problem)
	})

	t.Run("a forged cause", func(t *testing.T) {
		for _, cause := range []event.Position{{Aggregate: "order", Partition: 77}, {Aggregate: "nothing"}} {
			require.Contains(t, show(t, false, command.ID, cause).Event.Problem, "the log has no event")
		}
	})
}

func TestShowOnlyTheEventOfTheJob(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order")
	for _, stream := range []string{"o-1", "o-1", "o-2"} {
		log.Append(t, "order", ciphertest.Encrypted(t, stream, &orderv1.OrderPaid{Customer: "c-1"}))
	}

	reader := jobReader{program: documentedProgram(), kafka: log.Client(), cipher: &ciphertest.Cipher{}}
	first, err := reader.readEvent(t.Context(), event.Position{Aggregate: "order"})
	require.NoError(t, err)

	job := jobs.Job{Subject: *first.subject}
	for job.Offset = range int64(5) {
		shown, err := reader.read(t.Context(), job)
		require.NoError(t, err)
		require.Equal(t, job.Offset == 0, shown.Content.Data != nil, "offset %d: %+v", job.Offset, shown.Content)
	}
}
