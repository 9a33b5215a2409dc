//go:build full

package takeover_test

import (
	"bytes"
	"net/http"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testprogram"
)

const (
	repetitions = 3
	// chartMemory is the memory limit of the Helm chart's pods.
	chartMemory uint64 = 1 << 30
)

// Two processors with separate data directories follow each other's partitions, as the pods of the chart do.
func TestWarmStores(t *testing.T) {
	s := open(t, configuredEvents(t), "--processor-follow")
	s.perSecond = 50
	s.warmUp()

	t.Run("CPU time", func(t *testing.T) {
		s.t = t
		s.compareCPU("100 commands per second", 2000, 10*time.Millisecond)
		s.compareCPU("a backlog", 200_000, 0)
	})
	t.Run("kill", func(t *testing.T) {
		s.measure(t, func(f *traffic, repetition int) {
			victim := s.processors[repetition%2]
			s.kill(victim)
			f.continueFor(6)
			victim.Start(s.parent)
			s.awaitReady()
		})
	})
	t.Run("rolling update", func(t *testing.T) {
		s.measure(t, func(*traffic, int) { s.rollOut(harness.Binary(t)) })
	})
	t.Run("higher version", func(t *testing.T) {
		var releases [repetitions]string
		for i := range releases {
			releases[i] = filepath.Join(t.TempDir(), "cqrsflow")
			require.NoError(t, testprogram.Build(harness.Program, releases[i], harness.OrderVersionFlag(t, 2+i)))
		}

		s.measure(t, func(_ *traffic, repetition int) {
			s.rollOut(releases[repetition])
			for _, r := range s.processors {
				assert.Contains(t, r.Stderr.String(), "it has another version of the aggregate type")
			}
		})
	})
}

// rollOut replaces one processor after the other, as a StatefulSet does.
func (s *shop) rollOut(binary string) {
	for _, r := range s.processors {
		r.Terminate(s.t)
		r.Binary = binary
		began := time.Now()
		r.Start(s.parent)
		s.awaitReady()
		s.t.Logf("the new process was ready after %.1f s", time.Since(began).Seconds())
	}
}

// measure repeats a fault under traffic, and reports the slowest responses and the peak memory.
func (s *shop) measure(t *testing.T, fault func(f *traffic, repetition int)) {
	s.t = t
	var slowest []time.Duration
	var peak uint64
	for repetition := range repetitions {
		f := s.begin()
		f.continueFor(3)
		fault(f, repetition)
		f.continueFor(3)
		slowest = append(slowest, slices.Max(f.end()).Round(10*time.Millisecond))
		for _, r := range s.processors {
			peak = max(peak, harness.UsageOf(t, r.PID()).PeakMemory)
		}
	}

	slices.Sort(slowest)
	t.Logf("the slowest responses took %v (goal: 3 s); the peak memory was %d MiB", slowest, peak>>20)
	assert.Less(t, peak, chartMemory)
	// Even on a busy machine, only a session timeout or a restore takes this long.
	assert.Less(t, slowest[repetitions/2], 9*time.Second)
}

// compareCPU sends commands to one partition, and reports the CPU time of its owner and of its follower. The interval 0
// sends the commands as fast as they are decided.
func (s *shop) compareCPU(load string, commands int, interval time.Duration) {
	const lagMetric = `cqrsflow_store_lag_records{aggregate="order",partition="0"} `
	owner, follower := s.processors[0], s.processors[1]
	if bytes.Contains(s.metricsOf(owner), []byte(lagMetric)) {
		owner, follower = follower, owner
	}

	ownerBefore := harness.UsageOf(s.t, owner.PID()).CPU
	followerBefore := harness.UsageOf(s.t, follower.PID()).CPU
	inFlight := make(chan struct{}, 10_000)
	ticks := time.Tick(interval)
	for range commands {
		if interval > 0 {
			<-ticks
		}

		inFlight <- struct{}{}
		s.place(s.t.Context(), 0, func(time.Duration) { <-inFlight })
	}

	for range cap(inFlight) { // waits for the outcomes
		inFlight <- struct{}{}
	}

	// The metric changes only with each observation of the log, so the first check must follow one.
	hasCaughtUp := func() bool { return bytes.Contains(s.metricsOf(follower), []byte(lagMetric+"0\n")) }
	deadline := time.Now().Add(harness.Timeout)
	for now := range time.Tick(2 * time.Second) {
		if hasCaughtUp() {
			break
		}

		require.True(s.t, now.Before(deadline), "the follower has not caught up")
	}

	owning := harness.UsageOf(s.t, owner.PID()).CPU - ownerBefore
	following := harness.UsageOf(s.t, follower.PID()).CPU - followerBefore
	s.t.Logf("%s: the owner used %.2f s of CPU time, and the follower %.2f s, or %.2f of that (goal: 0.5)",
		load, owning.Seconds(), following.Seconds(), following.Seconds()/owning.Seconds())
	assert.Less(s.t, following, owning)
}

func (s *shop) metricsOf(r *harness.Role) []byte {
	response, err := harness.Request(s.t.Context(), http.MethodGet, r.Ops+"/metrics", "")
	require.NoError(s.t, err)
	return response.Body
}
