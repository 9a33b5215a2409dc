//go:build linux && (integration || full)

// Package growth measures how the cost of each feature grows with its data. cases_test.go has the cases, and
// benchmarks/README.md the method.
package growth

import (
	"flag"
	"fmt"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
)

var (
	selected = flag.String("cases", "", "measure only the cases that match this `regexp`, such as 'stream/.*/http'")
	scale    = flag.Float64("scale", 1, "multiply all sizes by this `factor`")
	profiles = flag.String("profiles", "", "write CPU profiles of the larger size to this `directory`")
)

const (
	// factor is the ratio of the two sizes.
	factor = 10
	// smallestSize is enough for every case to find its data.
	smallestSize = 20
	// A page is repeated until it has used pageBudget of CPU time, or has run maxRepeats times.
	pageBudget = 300 * time.Millisecond
	maxRepeats = 127
)

func TestMain(m *testing.M) {
	harness.Program = "github.com/cqrsflow/cqrsflow/integration/growth/program"
	containers.Main(m, containers.WithElasticsearch())
	harness.Clean()
}

// BenchmarkGrowth prints a table for each group, and finally the cases that exceed their limits.
func BenchmarkGrowth(b *testing.B) {
	pattern, err := regexp.Compile(*selected)
	if err != nil {
		b.Fatal(err)
	}

	var all []result
	for _, g := range groups {
		if cases := g.selectCases(pattern); len(cases) > 0 {
			usual := max(smallestSize, int(float64(g.size)**scale))
			results := compareSizes(b, g, cases, usual)
			fmt.Printf("\n%s: %d and %d %s\n%s", g.name, usual, factor*usual, g.unit, tableOf(results))
			all = append(all, results...)
		}
	}

	excessive := slices.DeleteFunc(slices.Clone(all), func(r result) bool { return r.excess() <= 1 })
	fmt.Printf("\n%d of %d cases exceed their limits.\n%s", len(excessive), len(all), tableOf(worstFirst(excessive)))
}

// compareSizes runs the cases on a new system of each size. It omits the cases that have failed.
func compareSizes(b *testing.B, g group, cases []benchCase, usual int) []result {
	measureAt := func(size int, profileDir string) map[string]cost {
		costs := map[string]cost{}
		b.Run(fmt.Sprint(g.name, "/", size), func(b *testing.B) {
			s := startSystem(b, g.application, size)
			s.profileDir = profileDir
			for _, c := range cases {
				costs[c.name] = s.measure(c)
			}
		})
		return costs
	}

	small, large := measureAt(usual, ""), measureAt(factor*usual, *profiles)
	var results []result
	for _, c := range cases {
		if small[c.name].cpu() > 0 && large[c.name].cpu() > 0 {
			results = append(results, result{benchCase: c, usual: small[c.name], large: large[c.name]})
		}
	}

	return results
}

// TestEveryCaseRuns runs each case once, at a size that is too small to mean anything.
func TestEveryCaseRuns(t *testing.T) {
	for _, g := range groups {
		t.Run(g.name, func(t *testing.T) {
			t.Parallel()
			s := startSystem(t, g.application, smallestSize)
			for _, c := range g.selectCases(regexp.MustCompile("")) {
				t.Run(c.name, func(t *testing.T) {
					s.t = t
					if used := s.measureCalls(c, 1); used.own <= 0 || used.memory == 0 {
						t.Errorf("the cost is %+v, want CPU time and memory", used)
					}
				})
			}
		})
	}
}
