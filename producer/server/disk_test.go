package server

import (
	"io/fs"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestTheDiskIsReportedOnceItsDirectoryExists(t *testing.T) {
	failure := fs.ErrNotExist
	registry := prometheus.NewRegistry()
	registry.MustRegister(diskCollector{space: func() (free, size uint64, err error) { return 3, 10, failure }})
	gather := func() map[string]float64 {
		families, err := registry.Gather()
		require.NoError(t, err)
		values := map[string]float64{}
		for _, family := range families {
			values[family.GetName()] = family.GetMetric()[0].GetGauge().GetValue()
		}

		return values
	}
	assert.Empty(t, gather(), "zeros would look like a full disk")

	failure = nil
	want := map[string]float64{"cqrsflow_store_disk_free_bytes": 3, "cqrsflow_store_disk_size_bytes": 10}
	assert.Equal(t, want, gather())
}
