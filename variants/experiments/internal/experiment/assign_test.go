package experiment

import (
	"encoding/json"
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func covering(parts int) *Plan {
	return &Plan{Control: "control", Candidate: "candidate", Coverage: &parts}
}

// testdata/vectors.json was written by another program, which implements the documented format. So every process
// assigns the same variants, today and in later versions.
func TestVectors(t *testing.T) {
	b, err := os.ReadFile("testdata/vectors.json")
	require.NoError(t, err)
	var all []struct {
		Experiment string
		Coverage   int
		Units      map[string]*string
	}
	require.NoError(t, json.Unmarshal(b, &all))
	require.Len(t, all, 5)
	for _, x := range all {
		for unit, want := range x.Units {
			got, covered := covering(x.Coverage).Variant(x.Experiment, unit)
			require.Equal(t, want != nil, covered, "%s %q", x.Experiment, unit)
			if covered {
				require.Equal(t, *want, got, "%s %q", x.Experiment, unit)
			}
		}
	}

	_, covered := covering(Parts).Variant("checkout", "")
	require.False(t, covered)
}

// Half of the units get each variant. That is independent of their variant in another experiment, and of the coverage.
func TestHalvesAreIndependent(t *testing.T) {
	const units = 100_000
	all, some := covering(Parts), covering(Parts/2)
	var between, within [2][2]int
	index := map[string]int{"control": 0, "candidate": 1}
	for i := range units {
		unit := fmt.Sprint("customer-", i)
		a, _ := all.Variant("exp-1", unit)
		b, _ := all.Variant("exp-2", unit)
		between[index[a]][index[b]]++
		covered := 0
		if _, ok := some.Variant("exp-1", unit); ok {
			covered = 1
		}

		within[index[a]][covered]++
	}

	for _, quarters := range [][2][2]int{between, within} {
		for _, n := range []int{quarters[0][0], quarters[0][1], quarters[1][0], quarters[1][1]} {
			require.InDelta(t, units/4, n, 550) // four standard deviations
		}
	}
}

// Widening adds units, and keeps the variants of those that already took part.
func TestWideningKeepsVariants(t *testing.T) {
	small := covering(1000)
	large := covering(6000)
	in := 0
	for i := range 20_000 {
		unit := fmt.Sprint(i)
		if v, ok := small.Variant("ramp", unit); ok {
			in++
			w, ok := large.Variant("ramp", unit)
			require.True(t, ok)
			require.Equal(t, v, w)
		}
	}

	require.InDelta(t, 2000, in, 170)
}
