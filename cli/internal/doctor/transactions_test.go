package doctor

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestDoctorNamesTheTransactionsThatStopCommands(t *testing.T) {
	const topic = "shop.order.commands"
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, topic))
	require.NoError(t, err)
	defer cluster.Close()
	seeds := kgo.SeedBrokers(cluster.ListenAddrs()...)
	client, err := kgo.NewClient(seeds)
	require.NoError(t, err)
	defer client.Close()
	findingsAfter := func(wait time.Duration) (messages []string) {
		var diagnosis Diagnosis
		checkTransactions(t.Context(), client, "shop", []string{"order"}, time.Now().Add(wait), &diagnosis)
		for _, finding := range diagnosis.Findings {
			messages = append(messages, finding.String())
		}

		return messages
	}

	t.Run("another program's transaction is open", func(t *testing.T) {
		flink, err := kgo.NewClient(seeds, kgo.TransactionalID("flink-7"), kgo.TransactionTimeout(5*time.Minute))
		require.NoError(t, err)
		defer flink.Close()
		require.NoError(t, flink.BeginTransaction())
		require.NoError(t, flink.ProduceSync(t.Context(), &kgo.Record{Topic: topic}).FirstErr())

		require.Empty(t, findingsAfter(-time.Minute), "a young transaction is normal")
		found := findingsAfter(time.Hour)
		require.Len(t, found, 1)
		require.Regexp(t, `^problem: .*"flink-7" has been open for 1h0m.* of topic shop.order.commands`, found[0])

		require.NoError(t, flink.EndTransaction(t.Context(), kgo.TryAbort))
		require.Empty(t, findingsAfter(time.Hour))
	})

	t.Run("the brokers cannot finish a transaction", func(t *testing.T) {
		const id, state = "shop.processor-a-0.0", "PrepareAbort"
		began := time.Now().UnixMilli()
		cluster.Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
			cluster.KeepControl()
			switch resp := req.ResponseKind().(type) {
			case *kmsg.ListTransactionsResponse:
				resp.TransactionStates = []kmsg.ListTransactionsResponseTransactionState{
					{TransactionalID: id, TransactionState: state},
				}
				return resp, nil, true
			case *kmsg.DescribeTransactionsResponse:
				resp.TransactionStates = []kmsg.DescribeTransactionsResponseTransactionState{
					{TransactionalID: id, State: state, StartTimestamp: began, TimeoutMillis: 10_000},
				}
				return resp, nil, true
			}

			return nil, nil, false
		})

		require.Empty(t, findingsAfter(-time.Minute), "the markers may be on their way")
		found := findingsAfter(time.Minute)
		require.Len(t, found, 1)
		require.Regexp(t, `^problem: the brokers cannot finish .*`+id+`.*inter-broker listener`, found[0])
	})
}
