package app

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/schema/evolution"
	"github.com/cqrsflow/cqrsflow/topology"
)

// rollbackWarning introduces what a program lacks compared with a later release.
const rollbackWarning = "this program is older than a release that has run"

// SchemaHistory returns the recorded schemas of the system that the settings describe.
func SchemaHistory(client *kgo.Client, s *config.Settings) evolution.History {
	writing := func(ctx context.Context) (bool, error) {
		group := commandGroup(s)
		described, err := kadm.NewClient(client).DescribeGroups(ctx, group)
		if err == nil && !errors.Is(described[group].Err, kerr.GroupIDNotFound) {
			err = described[group].Err
		}
		if err != nil {
			return false, fmt.Errorf("%w: describe the group %s: %w", event.ErrUnavailable, group, err)
		}

		return len(described[group].Members) > 0, nil
	}
	return evolution.History{Client: client, Prefix: s.General.Prefix, Writing: writing}
}

// checkSchemas keeps the process from starting if it would misread recorded events. The role command, which is about to
// append events, also records the program's schemas.
func (p *Process) checkSchemas(ctx context.Context) error {
	history := SchemaHistory(p.Client, p.Settings)
	if p.Local { // no other process uses an embedded Kafka
		history.Writing = nil
	}

	check := history.Check
	if p.Has(config.RoleCommand) {
		if err := p.Program.Topology(p.Client, p.Settings).CheckSchemasTopic(ctx); err != nil {
			return err
		}

		check = history.Record
	}

	warnings, err := check(ctx, p.Program.Types)
	for _, warning := range warnings {
		p.Log.Warn(rollbackWarning, "difference", warning)
	}

	return err
}

// diagnoseSchemas adds the results of the start's schema check to a diagnosis.
func (p *Process) diagnoseSchemas(ctx context.Context, t *topology.Topology, d *Diagnosis) {
	if !d.add(topology.Problem, t.CheckSchemasTopic(ctx)) {
		return
	}

	warnings, err := SchemaHistory(p.Client, p.Settings).Check(ctx, p.Program.Types)
	d.add(topology.Problem, err)
	for _, warning := range warnings {
		d.add(topology.Note, fmt.Errorf("%s: %s", rollbackWarning, warning))
	}
}
