package seek

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestASeekToADateBeginsWithThatDay(t *testing.T) {
	noon := time.Date(2026, time.January, 31, 12, 0, 0, 0, time.UTC)
	target, err := ParseTarget("2026-01-31", noon)
	require.NoError(t, err)
	require.Equal(t, noon.Add(-12*time.Hour), target.Time)

	_, err = ParseTarget("2026-02-01", noon)
	require.ErrorContains(t, err, "in the future")
}
