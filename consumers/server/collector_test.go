package server

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/internal/admin"
)

func TestAnAbandonedVersionCountsAsAFailure(t *testing.T) {
	registry := prometheus.NewRegistry()
	registry.MustRegister(prometheus.CollectorFunc(func(out chan<- prometheus.Metric) {
		collectReport(out, admin.Report{HasAbandonedVersion: true}, []string{"orders", "projection"})
	}))

	families, err := registry.Gather()
	require.NoError(t, err)

	values := map[string]float64{}
	for _, family := range families {
		values[family.GetName()] = family.GetMetric()[0].GetGauge().GetValue()
	}

	assert.EqualValues(t, 1, values["cqrsflow_consumer_failing"])
}
