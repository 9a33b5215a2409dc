// Package faults kills processes at moments that depend on a seed, and records what happened.
package faults

import (
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"
)

// SeedEnv names the environment variable that sets the seed. Use the seed of an earlier run to repeat its moments.
const SeedEnv = "CQRSFLOW_SEED"

// Random returns a random number generator, and logs its seed.
func Random(t testing.TB) *rand.Rand {
	t.Helper()
	seed := uint64(time.Now().UnixNano())
	if s := os.Getenv(SeedEnv); s != "" {
		var err error
		if seed, err = strconv.ParseUint(s, 10, 64); err != nil {
			t.Fatalf("%s: %v", SeedEnv, err)
		}
	}

	t.Logf("%s=%d", SeedEnv, seed)
	return rand.New(rand.NewPCG(seed, 1))
}

// Moments returns n random fractions of the work between first and last, in ascending order.
func Moments(r *rand.Rand, n int, first, last float64) []float64 {
	moments := make([]float64, n)
	for i := range moments { // one moment in each of n equal intervals, so that work is done between the moments
		moments[i] = first + (last-first)*(float64(i)+r.Float64())/float64(n)
	}

	slices.Sort(moments)
	return moments
}
