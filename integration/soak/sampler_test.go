//go:build integration || full

package soak_test

import (
	"context"
	"fmt"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

const (
	sampleInterval = 2 * time.Second
	// calmSamples is the number of samples between two steps.
	calmSamples = 3
)

// sample is the usage of resources at one moment.
type sample struct {
	// elapsed is the time since the sampler started.
	elapsed time.Duration
	// calm is true if no step was in progress. During a fault, the process has more work and more waiting requests.
	calm bool
	// values has the values by the name of their resource.
	values map[string]float64
}

// sampler measures one process at regular intervals.
type sampler struct {
	ops string
	pid int
	// servers has the resource that a connection counts for, by its remote port as /proc prints it.
	servers map[string]string

	calm atomic.Bool
	// calmCount is the number of calm samples so far.
	calmCount atomic.Int64
	// stop stops the sampler, and returns its samples.
	stop func() []sample
}

func startSampler(t *testing.T, s *system, p *process) *sampler {
	postgres, err := url.Parse(s.Postgres)
	require.NoError(t, err)

	m := &sampler{ops: p.Ops, pid: p.PID(), servers: map[string]string{hexPort(t, postgres.Host): postgresConnections}}
	for _, broker := range s.Seeds() {
		m.servers[hexPort(t, broker)] = kafkaConnections
	}

	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	var samples []sample
	running.Go(func() { samples = m.run(ctx, t) })
	m.stop = func() []sample {
		cancel()
		running.Wait()
		return samples
	}
	t.Cleanup(func() { m.stop() })
	return m
}

func (m *sampler) run(ctx context.Context, t *testing.T) (samples []sample) {
	began := time.Now()
	for backoff.Sleep(ctx, sampleInterval) == nil {
		wasCalm := m.calm.Load()
		values, err := m.measure(ctx)
		if err != nil {
			if ctx.Err() == nil {
				t.Logf("no sample: %v", err)
			}

			continue
		}

		calm := wasCalm && m.calm.Load()
		samples = append(samples, sample{time.Since(began), calm, values})
		if calm {
			m.calmCount.Add(1)
		}
	}

	return samples
}

// observeCalm waits for some samples, and marks them as calm.
func (m *sampler) observeCalm(t *testing.T) {
	m.calm.Store(true)
	defer m.calm.Store(false)
	harness.AwaitMore(t, "the process is measured", calmSamples, m.calmCount.Load)
}

// metricLine matches a metric without labels.
var metricLine = regexp.MustCompile(`(?m)^(\w+) (\S+)$`)

// measure waits while the process is frozen.
func (m *sampler) measure(ctx context.Context) (map[string]float64, error) {
	// The profile causes a garbage collection, so that the metrics show only the live heap.
	ops := harness.Target{API: m.ops}
	if err := ops.Get(ctx, "/debug/pprof/heap?gc=1", func([]byte) error { return nil }); err != nil {
		return nil, err
	}

	metrics := map[string]float64{}
	err := ops.Get(ctx, "/metrics", func(body []byte) (err error) {
		for _, match := range metricLine.FindAllStringSubmatch(string(body), -1) {
			if metrics[match[1]], err = strconv.ParseFloat(match[2], 64); err != nil {
				return err
			}
		}

		return nil
	})
	if err != nil {
		return nil, err
	}

	const mebibyte = 1 << 20
	values := map[string]float64{
		liveHeap:       metrics["go_memstats_heap_alloc_bytes"] / mebibyte,
		residentMemory: metrics["process_resident_memory_bytes"] / mebibyte,
		goroutines:     metrics["go_goroutines"],
		openFiles:      metrics["process_open_fds"],
	}
	return values, m.countConnections(values)
}

// countConnections adds the process's connections to the servers, in any state, to the values.
func (m *sampler) countConnections(values map[string]float64) error {
	descriptors, err := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", m.pid))
	if err != nil {
		return err
	}

	open := map[string]bool{}
	for _, descriptor := range descriptors {
		target, _ := os.Readlink(descriptor) // it may have been closed in the meantime
		open[target] = true
	}

	table, err := os.ReadFile(fmt.Sprintf("/proc/%d/net/tcp", m.pid))
	if err != nil {
		return err
	}

	const remoteColumn, inodeColumn = 2, 9
	for line := range strings.Lines(string(table)) {
		columns := strings.Fields(line)
		_, port, _ := strings.Cut(columns[remoteColumn], ":")
		if resource := m.servers[port]; resource != "" && open["socket:["+columns[inodeColumn]+"]"] {
			values[resource]++
		}
	}

	return nil
}

func hexPort(t *testing.T, addr string) string {
	resolved, err := net.ResolveTCPAddr("tcp", addr)
	require.NoError(t, err)
	return fmt.Sprintf("%04X", resolved.Port)
}
