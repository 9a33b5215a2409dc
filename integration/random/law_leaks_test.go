//go:build integration || full

package random_test

import (
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"testing"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// resource is something that a process can leak.
type resource string

const (
	liveHeap            resource = "MiB of live heap"
	residentMemory      resource = "MiB of resident memory"
	goroutines          resource = "goroutines"
	openFiles           resource = "open files"
	kafkaConnections    resource = "connections to Kafka"
	postgresConnections resource = "connections to PostgreSQL"
)

// allowances has the growth in percent that is no leak. Buffers and pools grow on demand. The number of idle
// connections depends on how long a round has taken, so it can halve on a busy machine.
var allowances = map[resource]int{
	liveHeap:            50,
	residentMemory:      50,
	goroutines:          10,
	openFiles:           50,
	kafkaConnections:    100,
	postgresConnections: 100,
}

// usage has an amount of each resource.
type usage map[resource]int

// windowCount is the number of equal parts into which the samples are divided. The first one is the warm-up.
const windowCount = 5

// minSamples gives each window three samples.
const minSamples = 3 * windowCount

// measure adds a sample of all processes together. Unlike the usage of one process, their sum does not depend on which
// process has got which work after a fault.
func (r *run) measure() error {
	total := usage{}
	for _, p := range r.processes {
		var used usage
		err := poll.Try(harness.Timeout, func() (err error) {
			used, err = r.readUsage(p)
			return err
		})
		if err != nil {
			return fmt.Errorf("a step has failed: measure %s: %w", p.name, err)
		}

		for name, amount := range used {
			total[name] += amount
		}
	}

	r.logf("the processes use %v", total)
	r.samples = append(r.samples, total)
	return nil
}

// metricLine matches a metric without labels.
var metricLine = regexp.MustCompile(`(?m)^(\w+) (\S+)$`)

func (r *run) readUsage(p *process) (usage, error) {
	// The profile causes a garbage collection, so that the metrics show only the live heap.
	var resp harness.Response
	for _, path := range []string{"/debug/pprof/heap?gc=1", "/metrics"} {
		var err error
		resp, err = r.askAsOperator(http.MethodGet, p.ops+path, "")
		if err := requireOK(path, resp, err); err != nil {
			return nil, err
		}
	}

	metrics := map[string]int{}
	for _, match := range metricLine.FindAllStringSubmatch(string(resp.Body), -1) {
		value, err := strconv.ParseFloat(match[2], 64)
		if err != nil {
			return nil, err
		}

		metrics[match[1]] = int(value)
	}

	const mebibyte = 1 << 20
	return usage{
		liveHeap:            metrics["go_memstats_heap_alloc_bytes"] / mebibyte,
		residentMemory:      metrics["process_resident_memory_bytes"] / mebibyte,
		goroutines:          metrics["go_goroutines"],
		openFiles:           metrics["process_open_fds"],
		kafkaConnections:    int(p.kafka.connections.Load()),
		postgresConnections: int(p.postgres.connections.Load()),
	}, nil
}

// checkLeaks applies only to a plan with rests.
func (r *run) checkLeaks() error {
	switch {
	case len(r.samples) == 0:
		return nil
	case len(r.samples) < minSamples:
		r.logf("the law %q is not checked, because the plan has fewer than %d rests", lawLeaks, minSamples)
		return nil
	default:
		return checkGrowth(r.samples)
	}
}

// checkGrowth compares the lowest value of the last window with the median of the second one. A leak raises even the
// lowest value, whereas the idle connections that a fault leaves behind for a minute do not.
func checkGrowth(samples []usage) error {
	size := len(samples) / windowCount
	var errs []error
	for name, allowance := range allowances {
		early := sortedAmounts(samples[size:2*size], name)[size/2]
		late := sortedAmounts(samples[len(samples)-size:], name)[0]
		limit := early + early*allowance/100
		switch {
		case early == 0 || late == 0:
			errs = append(errs, fmt.Errorf("a step has failed: the %s are not measured", name))
		case late > limit:
			errs = append(errs, lawLeaks.violated("the %s have grown from %d to %d, want at most %d",
				name, early, late, limit))
		}
	}

	return errors.Join(errs...)
}

func sortedAmounts(samples []usage, name resource) (amounts []int) {
	for _, sample := range samples {
		amounts = append(amounts, sample[name])
	}

	slices.Sort(amounts)
	return amounts
}

func TestTheLawOfLeaksCanFail(t *testing.T) {
	// series returns the samples of a soak in which only one resource changes.
	series := func(changing resource, amount func(round int) int) (samples []usage) {
		for round := range soak.rounds {
			sample := usage{}
			for name := range allowances {
				sample[name] = 50
			}

			sample[changing] = amount(round)
			samples = append(samples, sample)
		}

		return samples
	}

	for name, allowance := range allowances {
		t.Run(string(name), func(t *testing.T) {
			leak := func(round int) int { return 1000 + 3*round*allowance }
			assertVerdict(t, string(name)+" have grown", checkGrowth(series(name, leak)))
		})
	}

	t.Run("a warm-up", func(t *testing.T) {
		warmUp := func(round int) int { return 50 + 100*min(round, soak.rounds/windowCount) }
		assertVerdict(t, "", checkGrowth(series(goroutines, warmUp)))
	})
	t.Run("what some faults leave behind for a while", func(t *testing.T) {
		peaks := func(round int) int { return 50 + round%3*round*100 }
		assertVerdict(t, "", checkGrowth(series(goroutines, peaks)))
	})
	t.Run("a resource that is not measured", func(t *testing.T) {
		assertVerdict(t, "not measured", checkGrowth(series(openFiles, func(int) int { return 0 })))
	})
}
