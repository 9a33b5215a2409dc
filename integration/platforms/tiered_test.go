//go:build full

package platforms_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/consumers/enginetest"
	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

const (
	// tieredPluginEnv is the variable with the path of the file that testdata/tiered/build.sh writes.
	tieredPluginEnv  = "CQRSFLOW_TIERED_PLUGIN"
	tieredPartitions = 2
	tieredOrders     = 30_000
	tieredTimeout    = 5 * time.Minute
)

// The broker has deleted its local copies of all events. The results are in docs/performance.md.
func TestTieredStorage(t *testing.T) {
	servers := harness.Servers{Brokers: tieredKafka(t).Brokers[0], Postgres: containers.Postgres(t).URL}
	s := harness.NewSystem(t, servers, fmt.Sprint("CQRSFLOW_PARTITIONS=", tieredPartitions))

	// Batches are small under everyday load. A large batch would be fetched as a whole, whatever the limit of a fetch.
	s.Fill(t, tieredPartitions, tieredOrders, kgo.ProducerBatchMaxBytes(2<<10), kgo.TransactionTimeout(tieredTimeout))
	t.Run("an ordered projection, from the broker's disk", func(t *testing.T) { projectInOrder(t, s) })

	moveToRemoteStorage(t, s)
	s.Must(t, "topology", "verify")

	t.Run("an ordered projection", func(t *testing.T) { projectInOrder(t, s) })
	t.Run("a backup", func(t *testing.T) {
		require.Contains(t, s.Must(t, "backup", t.TempDir()).Stdout, "60,000")
	})
	t.Run("a list", func(t *testing.T) {
		s.Serve(t, "project")
		awaitCount(t, s.Postgres, s.Prefix+"_views.orders WHERE version = 2", tieredOrders)
	})
	t.Run("a processor without a store or snapshots", func(t *testing.T) {
		s.Serve(t, "command,api").AwaitReady(t)
		response := s.Do(t, http.MethodPost, "/v1/orders/o-0/ship", "{}", "Prefer: wait=30")
		require.Equal(t, http.StatusOK, response.Status, "only a paid order can be shipped: %s", response)
	})
}

func tieredKafka(t *testing.T) *containers.KafkaServer {
	path := os.Getenv(tieredPluginEnv)
	if path == "" {
		t.Skipf("%s is not set; run `.ci/full tiered`", tieredPluginEnv)
	}

	plugin, err := os.ReadFile(path)
	require.NoError(t, err)
	return containers.Kafka(t,
		containers.File("/opt/kafka/libs/tiered.jar", plugin),
		containers.Env("KAFKA_REMOTE_LOG_STORAGE_SYSTEM_ENABLE", "true"),
		containers.Env("KAFKA_REMOTE_LOG_STORAGE_MANAGER_CLASS_NAME", "SlowStorage"),
		containers.Env("KAFKA_RSM_CONFIG_DIR", "/tmp/remote"),
		containers.Env("KAFKA_REMOTE_LOG_METADATA_MANAGER_LISTENER_NAME", "BROKER"),
		containers.Env("KAFKA_RLMM_CONFIG_REMOTE_LOG_METADATA_TOPIC_REPLICATION_FACTOR", "1"),
		containers.Env("KAFKA_RLMM_CONFIG_REMOTE_LOG_METADATA_TOPIC_MIN_ISR", "1"),
		containers.Env("KAFKA_RLMM_CONFIG_REMOTE_LOG_METADATA_TOPIC_NUM_PARTITIONS", "1"),
		containers.Env("KAFKA_REMOTE_LOG_MANAGER_TASK_INTERVAL_MS", "1000"),
		containers.Env("KAFKA_LOG_RETENTION_CHECK_INTERVAL_MS", "1000"),
		containers.Env("KAFKA_LOG_INITIAL_TASK_DELAY_MS", "1000"),
	)
}

// moveToRemoteStorage adds an aborted transaction to the events of orders, and waits until the broker's disk has none
// of their records.
func moveToRemoteStorage(t *testing.T, s *harness.System) {
	ctx := t.Context()
	topic := s.Topic("order.events")
	first := s.Kafka(t, kgo.ConsumeTopics(topic)).PollRecords(ctx, 1)
	require.NoError(t, first.Err())

	// A reader that took this copy for committed would find a repeated version.
	original := first.Records()[0]
	aborted := &kgo.Record{Topic: topic, Key: original.Key, Value: original.Value, Headers: original.Headers}
	producer := s.Kafka(t, kgo.TransactionalID(s.Prefix+"-aborted"))
	require.NoError(t, producer.BeginTransaction())
	require.NoError(t, producer.ProduceSync(ctx, aborted).FirstErr())
	require.NoError(t, producer.EndTransaction(ctx, kgo.TryAbort))

	admin := kadm.NewClient(s.Kafka(t))
	altered, err := admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{
		{Name: "remote.storage.enable", Value: new("true")},
		{Name: "local.retention.ms", Value: new("1000")},
	}, topic)
	require.NoError(t, err)
	require.NoError(t, altered[0].Err, altered[0].ErrMessage)

	poll.Eventually(t, harness.Timeout, "all events are only in the remote storage", func() error {
		starts, startsErr := admin.ListLocalLogStartOffsets(ctx, topic)
		ends, endsErr := admin.ListEndOffsets(ctx, topic)
		if err := errors.Join(startsErr, starts.Error(), endsErr, ends.Error()); err != nil {
			return err
		}

		for partition, end := range ends[topic] {
			if start := starts[topic][partition].Offset; start < end.Offset {
				return fmt.Errorf("partition %d has the offsets %d to %d on disk", partition, start, end.Offset)
			}
		}

		return nil
	})
}

// projectInOrder fills an ordered projection in a new database.
func projectInOrder(t *testing.T, s *harness.System) {
	url := harness.Database(t, s.Servers.Postgres, s.Prefix+"_ordered")
	history := enginetest.OrderedHistory()
	store := enginetest.OpenStore(t, url, history.Model)

	var fetches fetchCounter
	ordered, err := enginetest.NewRunner(store, history, 1, enginetest.RunnerConfig{
		Prefix:     s.Prefix,
		Client:     []kgo.Opt{kgo.SeedBrokers(s.Seeds()...), kgo.WithHooks(&fetches)},
		Aggregates: logtest.Types(t, "order"),
		Logger:     slog.New(slog.DiscardHandler),
	})
	require.NoError(t, err)

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- ordered.Run(ctx) }()
	awaitCount(t, url, "cqrsflow_views.history_events", 2*tieredOrders)
	stop()
	require.NoError(t, <-ended)

	t.Logf("%d fetches returned %d KiB", fetches.count.Load(), fetches.bytes.Load()>>10)
	require.Greater(t, fetches.bytes.Load()/fetches.count.Load(), int64(128<<10), "the mean size of a fetch")
}

// fetchCounter counts the fetches that return records, each of which waits for the remote storage.
type fetchCounter struct{ count, bytes atomic.Int64 }

func (c *fetchCounter) OnBrokerRead(_ kgo.BrokerMetadata, key int16, bytes int, _, _ time.Duration, _ error) {
	const maxEmptyResponse = 512
	if key == kmsg.Fetch.Int16() && bytes > maxEmptyResponse {
		c.count.Add(1)
		c.bytes.Add(int64(bytes))
	}
}

// awaitCount waits until a FROM clause selects a number of rows.
func awaitCount(t *testing.T, url, from string, want int) {
	conn, err := pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	defer func() { _ = conn.Close(t.Context()) }()

	tick := time.Tick(500 * time.Millisecond) // More frequent counts would slow the projection down.
	poll.Eventually(t, tieredTimeout, from+" is complete", func() error {
		<-tick
		var got int
		if err := conn.QueryRow(t.Context(), "SELECT count(*) FROM "+from).Scan(&got); err != nil {
			return err
		}
		if got != want {
			return fmt.Errorf("%d of %d rows", got, want)
		}

		return nil
	})
}
