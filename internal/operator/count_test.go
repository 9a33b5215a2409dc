package operator

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestAnEstimateHasTwoSignificantDigits(t *testing.T) {
	for value, want := range map[int64]int64{0: 0, 99: 99, 104: 100, 105: 110, 1_234_567: 1_200_000, 9_960: 10_000} {
		assert.Equal(t, Count{Value: want, Precision: Estimated}, Estimate(value))
	}
}

func TestASumIsExactOnlyIfItsPartsAre(t *testing.T) {
	exact := Count{Value: 7, Precision: Exact}
	minimum := Count{Value: 5000, Precision: AtLeast}

	assert.Equal(t, exact, Count{}.Plus(exact))
	assert.Equal(t, Count{Value: 5007, Precision: AtLeast}, exact.Plus(minimum))
	assert.Equal(t, Count{Value: 25_000, Precision: Estimated}, Estimate(20_000).Plus(exact).Plus(minimum))
}
