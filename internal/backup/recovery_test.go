//go:build integration || full

package backup_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop/customer"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/examples/shop/purchases"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/backup"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
	"github.com/cqrsflow/cqrsflow/internal/kafka/operations"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/topology"
)

// newSystem returns a stopped shop with a reactor and a subscriber. Its log has three events for both
// consumers, which have read the first one.
func newSystem(t *testing.T) program.BackupSystem {
	t.Helper()
	t.Parallel()
	prog, err := program.New(
		cqrsflow.Aggregate(order.Aggregate), cqrsflow.Aggregate(customer.Aggregate),
		reactor.Part(purchases.Reactor),
		subscriber.Part(subscriber.Spec{Name: "mails", BeginAt: consumers.End, On: []subscriber.Handler{
			subscriber.On(func(context.Context, *event.Recorded, *orderv1.OrderPaid) error { return nil }),
		}}))
	require.NoError(t, err)

	log := logtest.New(t, 1, "order", "customer")
	settings, err := config.Load(config.Input{Schema: prog.Schema, Environ: []string{
		"CQRSFLOW_POSTGRES_URL=" + pgtest.URL(t), "CQRSFLOW_PARTITIONS=1", "CQRSFLOW_REPLICATION=1",
	}})
	require.NoError(t, err)
	client, err := kgo.NewClient(log.Client()...)
	require.NoError(t, err)
	t.Cleanup(client.Close)

	first := log.Append(t, "order", logtest.One("a", &orderv1.OrderPaid{}), logtest.One("b", &orderv1.OrderPaid{}),
		logtest.One("c", &orderv1.OrderPaid{}))[0]
	for _, name := range []string{"purchases", "mails"} {
		var offsets kadm.Offsets
		offsets.AddOffset("cqrsflow.order.events", 0, first.Offset+1, -1)
		require.NoError(t,
			kadm.NewClient(client).CommitAllOffsets(t.Context(), consumerinfo.GroupID("", name, 1), offsets))
	}

	settings.Kafka.Brokers = client.OptValue(kgo.SeedBrokers).([]string)
	return program.BackupSystem{Program: prog, Settings: settings, Client: client}
}

func TestRecoverCountsWhatConsumersSkipOrRepeat(t *testing.T) {
	s := newSystem(t)
	result, err := backup.Recover(asOperator(t.Context()), s.Settings, s.Program, s.Client,
		"cqrsflow.order.events", "cqrsflow.customer.events")
	require.NoError(t, err)

	notes := strings.Join(result.Notes, "\n")
	assert.Contains(t, notes, "The reactor purchases waits for `consumer seek purchases --to`. start handles all 3 "+
		"remaining events of these partitions, and end skips the 2 of them")
	assert.Contains(t, notes, "The subscriber mails continues with the 2 remaining events")
	assert.Contains(t, notes, "reactions of purchases may have been lost with cqrsflow.customer.events")
}

func TestRecoverCopyLeavesNoConsumerToChance(t *testing.T) {
	s := newSystem(t)
	log := slog.New(slog.DiscardHandler)
	result, err := backup.RecoverCopy(asOperator(t.Context()), s.Settings, s.Program, s.Client, log)
	require.NoError(t, err)

	notes := strings.Join(result.Notes, "\n")
	assert.Contains(t, notes, "The reactor purchases waits for `consumer seek purchases --to`, because it is not "+
		"known which of its 3 copied")
	assert.Contains(t, notes, "The subscriber mails waits for `consumer seek mails --to`")
	assert.Contains(t, notes, "drops may be lost")

	offsets, err := kadm.NewClient(s.Client).FetchOffsets(t.Context(), consumerinfo.GroupID("", "mails", 1))
	require.NoError(t, err)
	state, _ := topology.ParseSubscriberState(offsets["cqrsflow.order.events"][0].Metadata)
	assert.True(t, state.Copied, "the subscriber's offset is marked as that of a copy")
}

func asOperator(ctx context.Context) context.Context {
	return jobs.WithAuthor(ctx, jobs.Author{Claimed: "operator"})
}

func TestRecoverFromTheLossOfTheOperations(t *testing.T) {
	s := newSystem(t)
	ctx := t.Context()
	topics := s.Program.Topology(s.Client, s.Settings)
	_, err := process.ApplyTopology(ctx, s.Settings, topics, nil)
	require.NoError(t, err)
	schema := &kgo.Record{Topic: topology.SchemasTopic(""), Key: []byte("any")}
	require.NoError(t, s.Client.ProduceSync(ctx, schema).FirstErr())
	_, err = kadm.NewClient(s.Client).DeleteTopic(ctx, topology.OperationsTopic(""))
	require.NoError(t, err)

	plan, err := process.ApplyTopology(ctx, s.Settings, topics, nil)
	require.NoError(t, err)
	assert.Contains(t, fmt.Sprint(plan.Problems), "cqrsflow recover")

	_, err = backup.Recover(ctx, s.Settings, s.Program, s.Client)
	require.ErrorContains(t, err, "needs an author")
	require.ErrorIs(t, topics.CheckOperationsTopic(ctx), topology.ErrNotApplied)

	result, err := backup.Recover(asOperator(ctx), s.Settings, s.Program, s.Client)
	require.NoError(t, err)
	assert.Contains(t, result.Notes, backup.LostDropsNote)

	state, err := consumerstate.New(s.Client, nil, "").Read(ctx)
	require.NoError(t, err)
	assert.Contains(t, state.Pauses, "mails")

	again, err := backup.Recover(asOperator(ctx), s.Settings, s.Program, s.Client)
	require.NoError(t, err)
	assert.Empty(t, again.Lost)

	var recorded []string
	require.NoError(t, operations.New(s.Client, nil, "").ReadAfter(ctx, "", func(op jobs.Operation) error {
		recorded = append(recorded, string(op.Verb)+" by "+op.Author.Claimed)
		return nil
	}))
	assert.Equal(t, []string{"recover by operator"}, recorded)
}

func TestRecoverRefusesOperationsInSeveralPartitions(t *testing.T) {
	s := newSystem(t)
	_, err := kadm.NewClient(s.Client).CreateTopic(t.Context(), 2, 1, nil, topology.OperationsTopic(""))
	require.NoError(t, err)

	_, err = backup.Recover(asOperator(t.Context()), s.Settings, s.Program, s.Client)
	assert.ErrorContains(t, err, "has 2 partitions")
}
