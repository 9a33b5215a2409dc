package app

import (
	"context"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/backoff"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/schemaregistry"
	"github.com/cqrsflow/cqrsflow/schemas/record"
	"github.com/cqrsflow/cqrsflow/topology"
)

// TopologyConfig returns the settings of the topics.
func TopologyConfig(c *config.Settings) topology.Config {
	return topology.Config{
		Prefix:           c.General.Prefix,
		Partitions:       int32(c.Topology.Partitions),
		Replication:      int16(c.Topology.Replication),
		CommandRetention: c.Topology.CommandRetention,
	}
}

// PlanTopology returns the changes to the topics and, if there is a schema registry, to the schemas there.
func PlanTopology(ctx context.Context, c *config.Settings, t *topology.Topology, types []*aggregates.Type) (topology.Plan, error) {
	r, err := schemaRegistry(c, types)
	if err != nil {
		return topology.Plan{}, err
	}
	p, err := t.Plan(ctx)
	if err == nil {
		err = r.Plan(ctx, &p)
	}
	return p, err
}

// ApplyTopology makes the changes of PlanTopology, and returns them.
func ApplyTopology(ctx context.Context, c *config.Settings, t *topology.Topology, types []*aggregates.Type) (topology.Plan, error) {
	p, err := PlanTopology(ctx, c, t, types)
	if err == nil {
		err = t.Apply(ctx, p)
	}
	if err != nil {
		return p, err
	}
	r, err := schemaRegistry(c, types)
	if err == nil {
		err = r.Apply(ctx, p)
	}
	return p, err
}

// schemaRegistry returns nil if none is configured.
func schemaRegistry(c *config.Settings, types []*aggregates.Type) (*schemaregistry.Registry, error) {
	if c.Schemas.URL == "" {
		return nil, nil
	}
	return schemaregistry.New(schemaregistry.Config{URL: c.Schemas.URL, Username: c.Schemas.Username, Password: c.Schemas.Password, Prefix: c.General.Prefix, Types: types})
}

// recordFormat returns what the settings add to events and outcomes; nil if nothing.
func recordFormat(ctx context.Context, c *config.Settings, types []*aggregates.Type) (*record.Format, error) {
	r, err := schemaRegistry(c, types)
	if err != nil || r == nil && c.General.Source == "" {
		return nil, err
	}
	schemas, err := r.Schemas(ctx)
	return &record.Format{Source: strings.TrimSuffix(c.General.Source, "/"), Schemas: schemas, Framed: c.Schemas.ID == "body"}, err
}

// retentionEvery is how often the settings of the topics are checked after the start.
const retentionEvery = 30 * time.Second

// watchRetention raises the alarm while a topic has a setting by which Kafka would delete the log. The process goes on, because to
// stop would save nothing.
func (p *process) watchRetention(ctx context.Context, t *topology.Topology, every time.Duration) error {
	for backoff.Sleep(ctx, every) == nil {
		found, err := t.Expiring(ctx)
		if err != nil { // others report that Kafka is away
			continue
		}
		p.metrics.expiring.Reset()
		for _, f := range found {
			p.metrics.expiring.WithLabelValues(f.Topic, f.Setting).Set(1)
			p.log.Error(f.Message, "topic", f.Topic, "setting", f.Setting)
		}
	}
	return nil
}
