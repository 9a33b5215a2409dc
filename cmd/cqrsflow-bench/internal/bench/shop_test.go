//go:build integration || full

package bench

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/topology"
	"github.com/cqrsflow/cqrsflow/variants/experiments"
)

// What an everyday load costs is the number of small things. A slow machine makes batches larger, so these numbers do
// not grow, except for the requests that the idle system makes while a turn takes longer.
func TestCountsOfEverydayLoad(t *testing.T) {
	prog, err := program.New(experiments.Part())
	if err != nil {
		t.Fatal(err)
	}

	var steps atomic.Int64
	r, err := RunShop(t.Context(), Shop{
		SQL:        SQL{Run: quiet(&steps), URL: server(t)},
		Kafka:      kafka(t),
		Features:   prog.Features,
		Loads:      []Load{{Rate: 20}, {}},
		Contenders: []string{"shop"},
		WarmUp:     time.Second,
		Turn:       5 * time.Second,
	}) // the period of the slow checks
	if err != nil {
		t.Fatal(err)
	}

	var text strings.Builder
	if err := r.Table(&text); err != nil || !strings.Contains(text.String(), "20 a second  shop") {
		t.Errorf("%v:\n%s", err, &text)
	}

	t.Log("\n", &text)
	assert.Equal(t, 28, r.Contenders[0].AtEnd.Partitions, "two logs, the experiments, and three shared topics")
	busy := r.Contenders[0].Loads[0]
	idle := r.Contenders[0].Loads[1]
	busy.KafkaRequests -= idle.KafkaRequests * (1/busy.Rate - 1.0/20)
	if busy.KafkaRequests < 2 || busy.KafkaRequests > 18 || busy.SQLTransactions <= 0 || busy.SQLTransactions > 5 {
		t.Errorf("a command takes %v requests to Kafka and %v writing transactions; at most 18 and 5 are allowed",
			busy.KafkaRequests, busy.SQLTransactions)
	}

	// The processor's worker makes 16 of them, for the sake of short takeovers. One looks for pauses.
	if idle.KafkaRequests <= 0 || idle.KafkaRequests > 31 {
		t.Errorf("%v requests a second without load; at most 31 are allowed", idle.KafkaRequests)
	}
}

func TestContenders(t *testing.T) {
	t.Setenv("CQRSFLOW_PARTITIONS", "1")
	brokers := kafka(t)
	observer, err := kgo.NewClient(brokers...)
	require.NoError(t, err)
	defer observer.Close()

	all := &environment{client: observer} // Every topic has the empty prefix.
	onCluster := map[string]int{}
	run := quiet(new(atomic.Int64))
	run.Progress = func(contender string, _, _ int) {
		counts, err := all.partitionCounts(t.Context())
		require.NoError(t, err)
		onCluster[contender] = 0
		for _, count := range counts {
			onCluster[contender] += count
		}
	}
	report, err := RunShop(t.Context(), Shop{
		SQL:        SQL{Run: run, URL: server(t)},
		Kafka:      brokers,
		Contenders: []string{"cqrsflow", "table", "policies", "large", "pipeline"},
		Loads:      []Load{{Rate: 40}, {Clients: 8, OneStream: true}},
		Turn:       100 * time.Millisecond,
	})
	require.NoError(t, err)

	var text strings.Builder
	require.NoError(t, report.Table(&text))
	t.Log("\n", &text)
	assert.Contains(t, text.String(), noStandbyWarning)
	assert.Equal(t, 1, report.contender("table").AtEnd.Partitions, "the setting from the environment")
	assert.Equal(t, 1, report.contender("table").AtEnd.KafkaClients)
	assert.LessOrEqual(t, report.contender("large").AtEnd.KafkaClients, 65, "clients of 20 types and 10 reactors")
	for _, c := range report.Contenders {
		t.Run(c.Name, func(t *testing.T) {
			assert.Equal(t, c.AtEnd.Partitions, onCluster[c.Name], "no other contender may have partitions")
			assert.Positive(t, c.AtEnd.KafkaConnections)
			assert.Positive(t, c.AtEnd.PostgresConnections)
			for _, l := range c.Loads {
				assert.Positive(t, l.P50Ms, l.Load)
				assert.Positive(t, l.KafkaBytes["events"], l.Load)
				assert.Equal(t, c.Name != "table", l.KafkaTransactions > 0, "Kafka transactions at %s", l.Load)
			}
		})
	}
}

func TestTurnOfTheTableEndsWithAllEventsInKafka(t *testing.T) {
	ctx, fail := context.WithCancelCause(t.Context())
	defer fail(nil)
	cfg := &Shop{SQL: SQL{URL: server(t)}, Kafka: kafka(t), Contenders: []string{tableContender}}
	_, err := cfg.resolve(ctx)
	require.NoError(t, err)

	s := &setup{cfg: cfg, fail: fail}
	defer s.close()
	require.NoError(t, s.start(ctx, tableContender))
	_, err = s.meter.turn(ctx, &s.target, Load{Clients: 16, OneStream: true}, 200*time.Millisecond)
	require.NoError(t, err)

	ends, err := s.env.admin.ListEndOffsets(ctx, topology.TopicsOf(s.env.prefix, orderType.Name).Events)
	require.NoError(t, err)
	var used []int64
	ends.Each(func(end kadm.ListedOffset) {
		if end.Offset > 0 {
			used = append(used, end.Offset)
		}
	})
	assert.Equal(t, []int64{s.target.sent.Load()}, used, "one partition must have an event for each command")
}

func TestBytesOfOneReplica(t *testing.T) {
	broker := func(topic string, size int64) kadm.DescribedLogDirs {
		return kadm.DescribedLogDirs{"data": {Topics: kadm.DescribedLogDirTopics{
			topic: {0: {Topic: topic, Size: size}},
		}}}
	}
	brokers := kadm.DescribedAllLogDirs{
		0: broker("ours.order.events", 100),
		1: broker("ours.order.events", 90),
		2: broker("ours.customer.events", 5),
		3: broker("other.order.events", 1000),
	}
	assert.Equal(t, map[string]int64{"events": 105}, bytesByKind(brokers, "ours"))
}

func TestParseLoad(t *testing.T) {
	for text, want := range map[string]Load{
		"idle":       {},
		"32":         {Clients: 32},
		"100/s":      {Rate: 100},
		"128/stream": {Clients: 128, OneStream: true},
	} {
		got, err := parseLoad(text)
		require.NoError(t, err)
		assert.Equal(t, want, got)
	}

	for _, text := range []string{"", "0", "-1", "5/m"} {
		_, err := parseLoad(text)
		assert.Error(t, err, text)
	}
}
