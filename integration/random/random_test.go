//go:build integration || full

package random_test

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/cqrsflow/cqrsflow/integration/internal/faults"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

const (
	// planEnv names a file with the steps that a failed run has printed.
	planEnv = "CQRSFLOW_PLAN"
	// durationEnv is the time after which TestNewSeeds begins no further run, on each platform.
	durationEnv = "CQRSFLOW_DURATION"
)

func TestMain(m *testing.M) {
	containers.Main(m, containers.WithPostgres())
	removeReleases()
}

// TestSeeds runs the plans of the given seeds, which are separated by commas.
func TestSeeds(t *testing.T) {
	seeds := requireEnv(t, faults.SeedEnv)
	onEachPlatform(t, func(t *testing.T, on platform) {
		for text := range strings.SplitSeq(seeds, ",") {
			seed, err := strconv.Atoi(text)
			require.NoError(t, err, faults.SeedEnv)

			t.Run(text, func(t *testing.T) {
				t.Parallel() // a run mostly waits
				executeSeed(t, on, seed)
			})
		}
	})
}

// TestNewSeeds runs the plans of random seeds, and stops at the first failure.
func TestNewSeeds(t *testing.T) {
	testmode.RequireFull(t)
	duration, err := time.ParseDuration(cmp.Or(os.Getenv(durationEnv), "15m"))
	require.NoError(t, err, durationEnv)

	onEachPlatform(t, func(t *testing.T, on platform) {
		for began := time.Now(); time.Since(began) < duration && !t.Failed(); {
			seed := 1 + rand.IntN(1_000_000_000)
			t.Run(fmt.Sprint(seed), func(t *testing.T) { executeSeed(t, on, seed) })
		}
	})
}

// TestPlan runs the steps in a file.
func TestPlan(t *testing.T) {
	text, err := os.ReadFile(requireEnv(t, planEnv))
	require.NoError(t, err)

	p, err := parsePlan(string(text))
	require.NoError(t, err)
	onEachPlatform(t, func(t *testing.T, on platform) { requireLaws(t, on, p) })
}

// TestShrink looks for a smaller plan that fails, too. The last failure that it prints has the smallest plan.
func TestShrink(t *testing.T) {
	seed := requireEnv(t, "CQRSFLOW_SHRINK")
	for name, value := range map[string]string{
		"rapid.seed": seed, "rapid.checks": "1", "rapid.nofailfile": "true",
		"rapid.shrinktime": cmp.Or(os.Getenv(durationEnv), "30m"),
	} {
		require.NoError(t, flag.Set(name, value))
	}

	onEachPlatform(t, func(t *testing.T, on platform) {
		rapid.Check(t, func(attempt *rapid.T) {
			p := plans(on).Draw(attempt, "plan")
			if !t.Run(fmt.Sprint(len(p), " steps"), func(t *testing.T) { requireLaws(t, on, p) }) {
				attempt.Fatal("the plan fails")
			}
		})
	})
}

func executeSeed(t *testing.T, on platform, seed int) {
	t.Logf("To repeat this plan, run TestSeeds/%s with %s=%d", on.name, faults.SeedEnv, seed)
	requireLaws(t, on, plans(on).Example(seed))
}

// requireLaws performs a plan, and fails the test if a law is violated.
func requireLaws(t *testing.T, on platform, p plan) {
	assert.NoError(t, execute(t, on, p, ""))
}

func onEachPlatform(t *testing.T, test func(*testing.T, platform)) {
	for _, on := range []platform{embedded, threeBrokers, soak} {
		t.Run(on.name, func(t *testing.T) { test(t, on) })
	}
}

// requireEnv returns an environment variable, and skips the test if it is not set.
func requireEnv(t *testing.T, name string) string {
	value := os.Getenv(name)
	if value == "" {
		t.Skipf("this test needs %s", name)
	}

	return value
}
