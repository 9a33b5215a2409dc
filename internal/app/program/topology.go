package program

import (
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/topology"
)

// TopologyConfig returns the configuration of the catalog's topics.
func (c *Catalog) TopologyConfig(settings *config.Settings) topology.Config {
	logPartitions := map[string]int32{}
	for log, count := range settings.Topology.LogPartitions {
		logPartitions[log] = int32(count)
	}

	return topology.Config{
		Prefix:           settings.General.Prefix,
		Partitions:       int32(settings.Topology.Partitions),
		LogPartitions:    logPartitions,
		Replication:      int16(settings.Topology.Replication),
		CommandRetention: settings.Topology.CommandRetention,
		BuiltIn:          c.BuiltIn,
		Layouts:          c.Layouts(),
		Personal:         c.PersonalLogs(),
		EventBytes:       int64(settings.Processor.EventBytes),
	}
}

// Topology returns the catalog's topics. See topology.New.
func (c *Catalog) Topology(client *kgo.Client, settings *config.Settings) *topology.Topology {
	return topology.New(client, c.TopologyConfig(settings), c.Names())
}
