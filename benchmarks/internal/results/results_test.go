package results

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestANewRunReplacesOnlyItsOwnFigures(t *testing.T) {
	first := time.Date(2027, 1, 4, 10, 0, 0, 0, time.UTC)
	second := first.Add(time.Hour)
	backlog := Figure{Part: PartBacklog, Case: PromptPayments, Program: Cqrsflow, Brokers: 1}
	all := []Result{
		{Figure: backlog, Run: first, Rate: 1},
		{Figure: Figure{Part: PartKills, Program: Cqrsflow, Brokers: 1}, Run: first},
		{Figure: backlog, Run: second, Rate: 2},
		{Figure: backlog, Run: second, Rate: 3},
	}
	path := filepath.Join(t.TempDir(), "results.jsonl")
	for _, result := range all {
		require.NoError(t, Append(path, result))
	}

	read, err := Read(path)
	require.NoError(t, err)
	assert.Equal(t, all[1:], read)
}

func TestPercentile(t *testing.T) {
	var values []float64
	for value := 200; value > 0; value-- {
		values = append(values, float64(value))
	}

	assert.Equal(t, 100.0, Percentile(values, 50))
	assert.Equal(t, 198.0, Percentile(values, 99))
	assert.Equal(t, 7.0, Percentile([]float64{7}, 99))
}
