package app

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/schema/schemaregistry"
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

// Topology returns the program's topics. See topology.New.
func (p *Program) Topology(client *kgo.Client, c *config.Settings) *topology.Topology {
	cfg := TopologyConfig(c)
	cfg.Layouts = p.Layouts()
	return topology.New(client, cfg, p.Names())
}

// PlanTopology returns the changes to the topics and, if there is a schema registry, to the schemas there.
func PlanTopology(
	ctx context.Context,
	c *config.Settings,
	t *topology.Topology,
	types []*aggregates.Type,
) (topology.Plan, error) {
	r, err := schemaRegistry(c, types)
	if err != nil {
		return topology.Plan{}, err
	}

	p, err := t.Plan(ctx)
	if err != nil {
		return p, err
	}

	if err := t.PlanSchemasTopic(ctx, &p); err != nil {
		return p, err
	}

	err = r.Plan(ctx, &p)
	return p, err
}

// ApplyTopology makes the changes of PlanTopology, and returns them.
func ApplyTopology(
	ctx context.Context,
	c *config.Settings,
	t *topology.Topology,
	types []*aggregates.Type,
) (topology.Plan, error) {
	p, err := PlanTopology(ctx, c, t, types)
	if err == nil {
		err = t.Apply(ctx, &p)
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

	return schemaregistry.New(schemaregistry.Config{
		URL:      c.Schemas.URL,
		Username: c.Schemas.Username,
		Password: c.Schemas.Password,
		Prefix:   c.General.Prefix,
		Types:    types,
	})
}

// RecordFormat returns what the settings add to events and outcomes; nil if nothing.
func RecordFormat(ctx context.Context, c *config.Settings, types []*aggregates.Type) (*record.Format, error) {
	r, err := schemaRegistry(c, types)
	if err != nil || r == nil && c.General.Source == "" {
		return nil, err
	}

	schemas, err := r.Schemas(ctx)
	return &record.Format{
		Source:  strings.TrimSuffix(c.General.Source, "/"),
		Schemas: schemas,
		Framed:  c.Schemas.ID == "body",
	}, err
}

// retentionEvery is how often the settings of the topics are checked after the start.
const retentionEvery = 30 * time.Second

// watchRetention raises the alarm while a topic has a setting by which Kafka would delete the log. The process goes on,
// because to stop would save nothing.
func (p *Process) watchRetention(ctx context.Context, t *topology.Topology, every time.Duration) error {
	for backoff.Sleep(ctx, every) == nil {
		found, err := t.FindExpiring(ctx)
		if err != nil { // others report that Kafka is away
			continue
		}

		p.metrics.expiring.Reset()
		for _, f := range found {
			p.metrics.expiring.WithLabelValues(f.Topic, f.Setting).Set(1)
			p.Log.Error(f.Message, "topic", f.Topic, "setting", f.Setting)
		}
	}

	return nil
}

// checkTopics checks the topics before any role starts. dev creates its topics itself. It also starts if they have lost
// data, because the loss can be accepted only while its Kafka runs; parts that had read further stop on their own.
func (p *Process) checkTopics(ctx context.Context) error {
	client := p.Client
	if client == nil { // it exists if this is a retry
		var err error
		if client, err = kafkaclient.New(p.Kafka...); err != nil {
			return err
		}

		p.Group.OnClose("Kafka connections", func() error { client.Close(); return nil })
		p.Client, p.admin = client, kadm.NewClient(client)
		p.Group.Go(lifecycle.Last, "members of consumer groups", func(ctx context.Context) error {
			return p.members.Run(ctx, client)
		})
	}

	t := p.Program.Topology(client, p.Settings)
	if p.Restore != nil {
		if err := p.Restore(ctx); err != nil {
			return err
		}
	}

	if p.Local {
		plan, err := ApplyTopology(ctx, p.Settings, t, p.Program.Logs)
		if err != nil {
			return err
		}

		for _, f := range plan.Problems {
			if f.Level != topology.Note || f.Setting != "partitions" { // that has a warning below
				p.Log.Error("a topic cannot be as configured", "topic", f.Topic, "problem", f.Message)
			}
		}
	}

	found, err := t.Check(ctx)
	for _, name := range p.Program.Names() {
		if n := found[name].Partitions; n != 0 && int(n) != p.Settings.Topology.Partitions {
			p.Log.Warn("the topics have another number of partitions than configured; they keep theirs, and no more "+
				"processes of a role than that can work",
				"aggregate", name, "has", n, "configured", p.Settings.Topology.Partitions,
				"setting", p.Settings.Name("partitions"))
			break // usually it is the same for all
		}
	}

	if slices.ContainsFunc(p.Program.Names(), func(name string) bool { return found[name].SettingsUnchecked }) {
		p.Log.Warn("this user may not see the settings of the topics, so nothing notices if Kafka lets events " +
			"expire; `cqrsflow doctor` prints the ACL")
	}

	if p.Local && errors.Is(err, event.ErrCorrupt) {
		p.Log.Error("starting anyway", "error", err)
		err = nil
	}

	if err == nil && !p.Local { // after the check above, which names the settings if Kafka does not answer
		err = p.ownPrefix(ctx)
	}
	if err == nil {
		p.topicIDs, err = t.RecordedTopicIDs(ctx)
	}
	if err == nil && !p.Local && p.Has(config.RoleCommand, config.RoleReact) && !t.CanEndHangingTransactions(ctx) {
		p.Log.Info(topology.HangingTransactionsNote)
	}

	if err == nil && p.Has(config.RoleCommand) {
		p.Group.Go(lifecycle.Last, "retention of topics", func(ctx context.Context) error {
			return p.watchRetention(ctx, t, retentionEvery)
		})
	}

	return err
}
