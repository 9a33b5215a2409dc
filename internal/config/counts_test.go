package config

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCountsFromEachSource(t *testing.T) {
	want := map[string]int{"order": 12, "customer": 4}
	type program struct {
		Counts map[string]int `key:"log_partitions"`
	}
	for source, input := range map[string]Input{
		"flag":        {Flags: map[string]string{"log-partitions": "order=12,customer=4"}},
		"environment": {Environ: []string{"CQRSFLOW_LOG_PARTITIONS=order = 12, customer=4"}},
		"file":        {File: write(t, "log_partitions: {order: 12, customer: 4}")},
		"program":     {AppConfig: program{want}},
	} {
		t.Run(source, func(t *testing.T) {
			settings, err := Load(input)
			require.NoError(t, err)
			require.Equal(t, want, settings.Topology.LogPartitions)
		})
	}
}

func TestInvalidCounts(t *testing.T) {
	for _, text := range []string{"12", "order", "order:12", "=3", "order=0", "order=10001", "order=1,order=2"} {
		_, err := Load(Input{Flags: map[string]string{"log-partitions": text}})
		require.ErrorContains(t, err, "--log-partitions", text)
	}
}
