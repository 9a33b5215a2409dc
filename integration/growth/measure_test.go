//go:build linux && (integration || full)

package growth

import (
	"cmp"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/prometheus/procfs"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
)

// cost contains the CPU times of cqrsflow's processes and of the servers, and the sum of these processes' peak
// resident memory in bytes.
type cost struct {
	own, postgres, search time.Duration
	memory                uint64
}

func (c cost) cpu() time.Duration { return c.own + c.postgres + c.search }

// measure returns the cost of one call.
func (s *system) measure(c benchCase) cost {
	if !c.kind.isRepeated {
		return s.measureCalls(c, 1)
	}

	c.run(s) // The first call fills caches and opens connections.
	return s.measureCalls(c, maxRepeats)
}

// measureCalls returns the mean cost of up to limit calls.
func (s *system) measureCalls(c benchCase, limit int) cost {
	s.logIn()
	for name, role := range s.roles() {
		var profile string
		if s.profileDir != "" {
			profile = filepath.Join(s.profileDir, strings.ReplaceAll(c.name, "/", ".")+"."+name+".pprof")
		}

		s.request(http.MethodPost, role.API+harness.Query("/control/begin", "profile", profile), "")
	}

	s.commandMemory = 0
	before := s.usage()
	var used cost
	var calls int
	for calls < limit && used.cpu() < pageBudget {
		for range calls + 1 { // Reading the usage disturbs the calls, so it becomes rarer.
			c.run(s)
			calls++
		}
		if !c.kind.isRepeated {
			s.awaitIdle()
		}

		now := s.usage()
		used = cost{now.own - before.own, now.postgres - before.postgres, now.search - before.search, now.memory}
	}

	for _, role := range s.roles() {
		s.request(http.MethodPost, role.API+"/control/end", "")
	}
	if !c.kind.isRepeated {
		harness.Exec(s.t, s.Postgres, "VACUUM ANALYZE") // Autovacuum would do that during a later case.
	}

	count := time.Duration(calls)
	return cost{used.own / count, used.postgres / count, used.search / count, used.memory}
}

// usage returns the CPU times since the start of the system, and the memory since the start of the case.
func (s *system) usage() cost {
	total := cost{own: s.endedCPU, postgres: s.postgresCPU(), search: s.searchCPU(), memory: s.commandMemory}
	for _, role := range s.roles() {
		total.own += cpuOf(role.PID())
		total.memory += peakMemoryOf(role.PID())
	}

	return total
}

// cpuOf returns the CPU time of a process, or 0 if it has ended. It reads the process's clock, because the times in
// /proc have steps of 10 ms. The ID of that clock is computed as by clock_getcpuclockid(3).
func cpuOf(pid int) time.Duration {
	const scheduledTime = 2
	var used unix.Timespec
	if unix.ClockGettime(int32(^pid<<3|scheduledTime), &used) != nil {
		return 0
	}

	return time.Duration(used.Nano())
}

// peakMemoryOf returns the peak resident memory of a process, or 0 if it has ended.
func peakMemoryOf(pid int) uint64 {
	process, err := procfs.NewProc(pid)
	if err != nil {
		return 0
	}

	status, _ := process.NewStatus()
	return status.VmHWM
}

// postgresCPU returns the CPU time of the system's server, including that of the backends that have ended.
func (s *system) postgresCPU() time.Duration {
	const tick = 10 * time.Millisecond // see proc_pid_stat(5)
	processes, err := procfs.AllProcs()
	require.NoError(s.t, err)

	var total time.Duration
	for _, process := range processes {
		stat, _ := process.Stat() // is empty if the process has ended
		switch s.postmaster {
		case stat.PID:
			total += cpuOf(stat.PID) + time.Duration(stat.CUTime+stat.CSTime)*tick
		case stat.PPID:
			total += cpuOf(stat.PID)
		}
	}

	return total
}

// searchCPU returns the CPU time of Elasticsearch. The server's own statistics are up to a second old.
func (s *system) searchCPU() (total time.Duration) {
	if s.Servers.Elasticsearch == "" {
		return 0
	}

	processes, err := procfs.AllProcs()
	require.NoError(s.t, err)
	isServer := func(argument string) bool { return strings.HasSuffix(argument, ".bootstrap.Elasticsearch") }
	for _, process := range processes {
		arguments, _ := process.CmdLine() // are empty if the process has ended
		if slices.ContainsFunc(arguments, isServer) {
			total += cpuOf(process.PID)
		}
	}

	return total
}

// result is the cost of a case at both sizes.
type result struct {
	benchCase
	usual, large cost
}

func (r result) cpuRatio() float64    { return float64(r.large.cpu()) / float64(r.usual.cpu()) }
func (r result) memoryRatio() float64 { return float64(r.large.memory) / float64(r.usual.memory) }

// excess is the worse ratio, divided by the limit.
func (r result) excess() float64 { return max(r.cpuRatio(), r.memoryRatio()) / r.kind.limit }

func worstFirst(results []result) []result {
	return slices.SortedFunc(slices.Values(results), func(a, b result) int {
		return cmp.Compare(b.excess(), a.excess())
	})
}

func tableOf(results []result) string {
	if len(results) == 0 {
		return ""
	}

	both := func(usual, large time.Duration) string {
		if usual+large == 0 {
			return "–"
		}

		return fmt.Sprintf("%.1f → %.1f", 1000*usual.Seconds(), 1000*large.Seconds())
	}

	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 4, 2, ' ', 0)
	fmt.Fprintln(table, "case\tlimit\tCPU\tmemory\tcqrsflow, ms\tPostgreSQL, ms\tElasticsearch, ms\tMiB\t")
	for _, r := range results {
		var remark string
		if r.excess() > 1 {
			remark = cmp.Or(r.exception, "EXCEEDS ITS LIMIT")
		}

		fmt.Fprintf(table, "%s\t%s %.0f\t%.1f\t%.1f\t%s\t%s\t%s\t%d → %d\t%s\n",
			r.name, r.kind.name, r.kind.limit, r.cpuRatio(), r.memoryRatio(),
			both(r.usual.own, r.large.own), both(r.usual.postgres, r.large.postgres),
			both(r.usual.search, r.large.search), r.usual.memory>>20, r.large.memory>>20, remark)
	}

	_ = table.Flush() // a strings.Builder never fails
	return text.String()
}
