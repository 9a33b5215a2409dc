//go:build full

// Package scaleout_test measures how the work and the rate change with the number of command processors. Each process
// is limited to a tenth of a core, so that a small machine can stand in for several (docs/performance.md).
package scaleout_test

import (
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/topology"
)

func TestMain(m *testing.M) {
	harness.Program = "github.com/cqrsflow/cqrsflow/integration/scaleout/program"
	containers.Main(m, containers.WithKafka())
	harness.Clean()
}

const (
	coresPerProcess  = 0.1
	memoryPerProcess = 1 << 30
	// commandsPerOwner takes a process about 20 seconds.
	commandsPerOwner = 1600
	// batchRecords keeps a transaction at about a second, although a command takes ten times as long as usual.
	batchRecords = 100
)

type setup struct {
	partitions, processes int
	follow                bool
}

func BenchmarkScaleOut(b *testing.B) {
	setups := []setup{{partitions: 2, processes: 1}, {partitions: 2, processes: 2}, {partitions: 2, processes: 8}}
	for _, processes := range []int{1, 2, 4, 8} {
		setups = append(setups, setup{partitions: 16, processes: processes})
		setups = append(setups, setup{partitions: 16, processes: processes, follow: true})
	}

	for _, s := range setups {
		b.Run(fmt.Sprintf("partitions=%d/processes=%d/follow=%t", s.partitions, s.processes, s.follow), s.measure)
	}
}

// measure reports the rate on a backlog, and the work of the busiest process for each command of the whole system.
func (s setup) measure(b *testing.B) {
	c := s.start(b)
	c.decideBacklog(b, 2*s.partitions) // the first transactions are slow
	before := c.work(b)
	backlog := commandsPerOwner * min(s.processes, s.partitions)
	for b.Loop() {
		c.decideBacklog(b, backlog)
	}

	total := float64(b.N * backlog)
	var busiest work
	for i, after := range c.work(b) {
		busiest.commands = max(busiest.commands, after.commands-before[i].commands)
		busiest.CPU = max(busiest.CPU, after.CPU-before[i].CPU)
		busiest.BytesRead = max(busiest.BytesRead, after.BytesRead-before[i].BytesRead)
	}

	b.ReportMetric(total/b.Elapsed().Seconds(), "commands/s")
	b.ReportMetric(busiest.commands/total, "share")
	b.ReportMetric(float64(busiest.CPU.Microseconds())/total, "cpu-µs/command")
	b.ReportMetric(float64(busiest.BytesRead)/total, "read-B/command")
}

// cluster is a running setup.
type cluster struct {
	setup
	*harness.System
	kafka      *kgo.Client
	processors []*harness.Limited
	// sent is the number of commands so far, and streams is the number of stream IDs that were tried for them.
	sent, streams int
}

func (s setup) start(b *testing.B) *cluster {
	containers.Require(b)
	system := harness.NewSystem(b, harness.Servers{Brokers: strings.Join(containers.Kafka(b).Brokers, ",")},
		fmt.Sprint("CQRSFLOW_LOG_PARTITIONS=wallet=", s.partitions),
		fmt.Sprint("CQRSFLOW_PROCESSOR_FOLLOW=", s.follow),
		fmt.Sprint("CQRSFLOW_PROCESSOR_BATCH_RECORDS=", batchRecords))
	c := &cluster{setup: s, System: system, kafka: system.Kafka(b)}
	var roles []*harness.Role
	for range s.processes {
		processor := system.Limited(b, memoryPerProcess, "command")
		processor.Cores = coresPerProcess
		processor.Start(b)
		c.processors = append(c.processors, processor)
		roles = append(roles, &harness.Role{Ops: processor.Ops})
	}

	harness.Logs = harness.LogCounts{Single: s.partitions}
	harness.AwaitBalanced(b, roles...)
	return c
}

// decideBacklog sends the same number of commands to each partition, each to a new stream, and waits until all are
// decided.
func (c *cluster) decideBacklog(b *testing.B, commands int) {
	records := make([]*kgo.Record, commands)
	for i := range records {
		records[i] = kgo.KeyStringRecord(c.newStream(i%c.partitions), `{"to": "other", "amount": 1}`)
		records[i].Topic = c.Topic("wallet.commands")
		records[i].Headers = []kgo.RecordHeader{{Key: "ce_type", Value: []byte("school.v1.Transfer")}}
	}

	require.NoError(b, c.kafka.ProduceSync(b.Context(), records...).FirstErr())
	c.sent += commands
	poll.Eventually(b, 5*time.Minute, "the backlog is decided", func() error {
		offsets, err := kadm.NewClient(c.kafka).FetchOffsets(b.Context(), topology.ProcessorGroup(c.Prefix))
		left := int64(c.sent)
		offsets.Each(func(offset kadm.OffsetResponse) { left -= offset.At })
		if err == nil && left > 0 {
			err = fmt.Errorf("%d commands are left", left)
		}

		return err
	})
}

func (c *cluster) newStream(partition int) string {
	for {
		c.streams++
		id := fmt.Sprint("w", c.streams)
		if topology.PartitionOf(id, int32(c.partitions)) == int32(partition) {
			return id
		}
	}
}

// work is what a process has done since its start.
type work struct {
	harness.Usage
	commands float64
}

var acceptedMetric = regexp.MustCompile(`cqrsflow_command_outcomes_total\{.*kind="accepted".*\} (\d+)`)

// work returns the work of each process. It fails unless all commands were accepted.
func (c *cluster) work(b *testing.B) []work {
	all := make([]work, len(c.processors))
	poll.Eventually(b, harness.Timeout, "all commands are accepted", func() error {
		accepted := 0
		for i, processor := range c.processors {
			all[i].Usage = harness.UsageOf(b, processor.PID())
			metrics, err := harness.Request(b.Context(), http.MethodGet, processor.Ops+"/metrics", "")
			require.NoError(b, err)
			if match := acceptedMetric.FindSubmatch(metrics.Body); match != nil {
				commands, _ := strconv.Atoi(string(match[1])) // the pattern matches only digits
				all[i].commands = float64(commands)
				accepted += commands
			}
		}

		if accepted != c.sent {
			return fmt.Errorf("%d of %d", accepted, c.sent)
		}

		return nil
	})
	return all
}
