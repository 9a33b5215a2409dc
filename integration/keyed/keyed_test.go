//go:build full

// Package keyed_test runs a keyed boundary in several processes, on real servers.
package keyed_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/topology"
)

func TestMain(m *testing.M) {
	harness.Program = "github.com/cqrsflow/cqrsflow/integration/keyed/program"
	harness.Logs = harness.LogCounts{Single: partitions}
	containers.Main(m, containers.WithKafka(), containers.WithPostgres())
	harness.Clean()
}

const (
	partitions  = 8
	keyCount    = 64
	backlogSize = 150_000
)

// bank is a system with two processors.
type bank struct {
	*harness.System
	kafka *kgo.Client
}

func startBank(t testing.TB) bank {
	containers.Require(t)
	servers := harness.Servers{
		Brokers:  strings.Join(containers.Kafka(t).Brokers, ","),
		Postgres: containers.Postgres(t).URL,
	}
	system := harness.NewSystem(t, servers, fmt.Sprint("CQRSFLOW_LOG_PARTITIONS=bank=", partitions))
	system.Serve(t, "api").AwaitReady(t)
	harness.AwaitBalanced(t, system.Serve(t, "command"), system.Serve(t, "command"))
	return bank{System: system, kafka: system.Kafka(t)}
}

func keyName(n int) string { return fmt.Sprint("c", n) }

func partitionOf(key string) int32 { return topology.PartitionOf("*/"+key, partitions) }

func transferBody(toKey string) string { return fmt.Sprintf(`{"to": "%s:b", "amount": 1}`, toKey) }

// transfer moves money from a wallet of one key to a wallet of the same or another key.
func (b bank) transfer(t testing.TB, fromKey, toKey string) harness.Response {
	return b.Do(t, http.MethodPost, "/v1/wallets/"+fromKey+":a/transfer", transferBody(toKey))
}

func TestKeysUseAllPartitions(t *testing.T) {
	b := startBank(t)
	used := map[int32]int{}
	for n := range keyCount {
		refused := b.transfer(t, keyName(n), keyName(n+1))
		require.Equal(t, http.StatusUnprocessableEntity, refused.Status, refused)
		require.Equal(t, "outside_partition_key", refused.Code())

		response := b.transfer(t, keyName(n), keyName(n))
		var accepted struct{ Version int }
		response.Decode(t, &accepted)
		require.Equal(t, 1, accepted.Version, "the refused transaction must leave no event: %s", response)

		position, err := event.ParsePosition(response.Header.Get("Cqrs-Position"))
		require.NoError(t, err)
		used[position.Partition]++
	}

	t.Log("keys by partition:", used)
	assert.Len(t, used, partitions)
	assert.Contains(t, string(b.Do(t, http.MethodGet, "/asyncapi.json", "").Body), "`*/KEY`")
}

// BenchmarkBacklogOnOneKey reports the median latency of the keys of one process while a key of the other process has
// a backlog, relative to their latency without it. Each iteration measures both.
func BenchmarkBacklogOnOneKey(b *testing.B) {
	system := startBank(b)
	busyKey := keyName(0)
	keys := system.keysOfOtherProcess(b, busyKey)
	measure := func() (latencies []time.Duration) {
		for _, key := range keys {
			began := time.Now()
			require.Equal(b, http.StatusOK, system.transfer(b, key, key).Status)
			latencies = append(latencies, time.Since(began))
		}

		return latencies
	}
	measureBoth := func() (idle, busy []time.Duration) {
		for range 5 {
			idle = append(idle, measure()...)
		}

		end := system.addBacklog(b, busyKey)
		for {
			latencies := measure()
			if system.nextCommand(b, busyKey) >= end { // the backlog has ended during these commands
				return idle, busy
			}

			busy = append(busy, latencies...)
		}
	}

	for range 3 { // warms up the broker
		measureBoth()
	}

	var allIdle, allBusy []time.Duration
	for b.Loop() {
		idle, busy := measureBoth()
		allIdle = append(allIdle, idle...)
		allBusy = append(allBusy, busy...)
	}

	var busyWallet struct{ Version int }
	system.transfer(b, busyKey, busyKey).Decode(b, &busyWallet)
	require.Greater(b, busyWallet.Version, b.N*backlogSize, "the commands of the backlog must be accepted")
	require.NotEmpty(b, allBusy, "the backlog has ended too early")
	b.ReportMetric(medianMillis(allIdle), "idle-ms")
	b.ReportMetric(medianMillis(allBusy), "backlog-ms")
	b.ReportMetric(medianMillis(allBusy)/medianMillis(allIdle), "ratio")
}

func medianMillis(latencies []time.Duration) float64 {
	slices.Sort(latencies)
	return latencies[len(latencies)/2].Seconds() * 1000
}

// addBacklog publishes many transfers within a key, and returns the offset after the last one.
func (b bank) addBacklog(t testing.TB, key string) (end int64) {
	records := make([]*kgo.Record, backlogSize)
	headers := []kgo.RecordHeader{
		{Key: "ce_type", Value: []byte("school.v1.Transfer")},
		{Key: "ce_subject", Value: []byte("wallet/" + key + ":a")},
	}
	for i := range records {
		records[i] = kgo.KeyStringRecord("*/"+key, transferBody(key))
		records[i].Topic = b.Topic("bank.commands")
		records[i].Headers = headers
	}

	require.NoError(t, b.kafka.ProduceSync(t.Context(), records...).FirstErr())
	return records[len(records)-1].Offset + 1
}

// nextCommand returns the offset of the first undecided command on the partition of a key.
func (b bank) nextCommand(t testing.TB, key string) int64 {
	offsets, err := kadm.NewClient(b.kafka).FetchOffsets(t.Context(), b.Prefix+".processor")
	require.NoError(t, err)
	return offsets[b.Topic("bank.commands")][partitionOf(key)].At
}

// keysOfOtherProcess returns the keys that the owner of the given key does not own.
func (b bank) keysOfOtherProcess(t testing.TB, key string) (keys []string) {
	group := b.Prefix + ".processor"
	groups, err := kadm.NewClient(b.kafka).DescribeGroups(t.Context(), group)
	require.NoError(t, err)
	require.Len(t, groups[group].Members, 2, "each process must have one worker")

	owners := map[int32]string{}
	for _, member := range groups[group].Members {
		assigned, _ := member.Assigned.AsConsumer()
		for _, partition := range assigned.Topics[0].Partitions {
			owners[partition] = member.MemberID
		}
	}

	for n := range keyCount {
		if owners[partitionOf(keyName(n))] != owners[partitionOf(key)] {
			keys = append(keys, keyName(n))
		}
	}

	return keys
}
