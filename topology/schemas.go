package topology

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
)

// SchemasTopic returns the name of the topic in which every release of the application records its schemas
// (docs/format/schemas.md). It has one compacted partition. An empty prefix means DefaultPrefix.
func SchemasTopic(prefix string) string {
	return cmp.Or(prefix, DefaultPrefix) + ".schemas"
}

// CheckSchemasTopic returns an error that wraps ErrNotApplied if the schemas topic does not exist, and one that wraps
// event.ErrConfig if Kafka would delete its records by age. Otherwise it returns the same errors as Check.
func (t *Topology) CheckSchemasTopic(ctx context.Context) error {
	topic := SchemasTopic(t.cfg.Prefix)
	found, err := t.describe(ctx, []string{topic})
	if err != nil {
		return t.wrapError("look for the topic "+topic, err)
	}
	if len(found) == 0 {
		return fmt.Errorf("%w: missing topic: %s; run `cqrsflow topology apply`", ErrNotApplied, topic)
	}

	if err := t.loadSettingsIfAllowed(ctx, found); err != nil {
		return err
	}

	if policy, known := found[topic].settings[cleanupPolicy]; known && policy != "compact" {
		return fmt.Errorf("%w: %s of topic %s is %s, so Kafka would delete the recorded schemas; set it to compact",
			event.ErrConfig, cleanupPolicy, topic, policy)
	}

	return nil
}

// PlanSchemasTopic adds the creation of the schemas topic to a plan, unless the topic exists. It returns the same
// errors as Plan.
func (t *Topology) PlanSchemasTopic(ctx context.Context, plan *Plan) error {
	err := t.CheckSchemasTopic(ctx)
	if !errors.Is(err, ErrNotApplied) {
		return err
	}

	// All compacted topics have the same settings as a snapshots topic.
	plan.Changes = append(plan.Changes, t.cfg.createChange("", SchemasTopic(t.cfg.Prefix), snapshotsKind, 1))
	return nil
}
