package experiments

import (
	"math"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestSize(t *testing.T) {
	// The textbook's value for a tenth of a standard deviation is 2 · (1.960 + 0.842)² ÷ 0.1², or 1,570.
	one, err := (&experimentSizeCmd{Effect: 0.05, Mean: 20, Stddev: 10, Power: 0.8, Metrics: 1}).compute()
	require.NoError(t, err)
	assert.Equal(t, int64(1570), one.FixedHorizon)
	assert.Greater(t, one.Sequential, one.FixedHorizon)

	two, err := (&experimentSizeCmd{Effect: -0.05, Mean: 20, Stddev: 10, Power: 0.8, Metrics: 2}).compute()
	require.NoError(t, err)
	assert.Equal(t, int64(1902), two.FixedHorizon)
}

func TestSizeExplainsWrongFlags(t *testing.T) {
	for _, tc := range []struct {
		flags experimentSizeCmd
		want  string
	}{
		{experimentSizeCmd{Effect: 0.05, Power: 0.8, Metrics: 1}, "either with --rate"},
		{experimentSizeCmd{Effect: 0.05, Mean: 20, Power: 0.8, Metrics: 1}, "--stddev above zero"},
		{experimentSizeCmd{Effect: 0.05, Rate: 0.1, Mean: 20, Stddev: 1, Power: 0.8, Metrics: 1}, "either with --rate"},
		{experimentSizeCmd{Effect: 0.05, Rate: 19, Power: 0.8, Metrics: 1}, "like 19% or 0.19"},
		{experimentSizeCmd{Effect: 5, Rate: 0.19, Power: 0.8, Metrics: 1}, "from 19% to 114%"},
		{experimentSizeCmd{Rate: 0.19, Power: 0.8, Metrics: 1}, "no number of units"},
		{experimentSizeCmd{Effect: 0.05, Mean: math.NaN(), Stddev: 1, Power: 0.8, Metrics: 1}, "no number of units"},
		{experimentSizeCmd{Effect: 0.05, Rate: 0.19, Power: 80, Metrics: 1}, "--power"},
		{experimentSizeCmd{Effect: 0.05, Rate: 0.19, Power: 0.8}, "--metrics"},
	} {
		_, err := tc.flags.compute()
		assert.ErrorContains(t, err, tc.want, "%+v", tc.flags)
	}
}
