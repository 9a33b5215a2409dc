package topology

import (
	"cmp"
	"context"
	"errors"
)

// KeysTopic returns the name of the topic with copies of the recent keys of personal data
// (docs/format/personal-data.md). It has one partition, and exists only if a log has personal data. An empty prefix
// means DefaultPrefix.
func KeysTopic(prefix string) string {
	return cmp.Or(prefix, DefaultPrefix) + ".keys"
}

// CheckKeysTopic returns an error that wraps ErrNotApplied if a log has personal data, but the keys topic does not
// exist. Otherwise it returns the same errors as Check.
func (t *Topology) CheckKeysTopic(ctx context.Context) error {
	if len(t.cfg.Personal) == 0 {
		return nil
	}

	_, err := t.requireTopic(ctx, KeysTopic(t.cfg.Prefix))
	return err
}

// planKeysTopic adds the creation of the keys topic to a plan, if that is needed.
func (t *Topology) planKeysTopic(ctx context.Context, plan *Plan) error {
	err := t.CheckKeysTopic(ctx)
	if !errors.Is(err, ErrNotApplied) {
		return err
	}

	keys := t.cfg.keysTopic()
	change := t.cfg.createChange(keys.like, keys.name, keys.kind, 1)
	change.Aggregate = ""
	plan.Changes = append(plan.Changes, change)
	return nil
}

// PlanSharedTopics adds the creation of the missing topics that belong to no log: those for schemas, consumers,
// operations and keys. It returns the same errors as Plan.
func (t *Topology) PlanSharedTopics(ctx context.Context, plan *Plan) error {
	if err := t.planCompacted(plan, SchemasTopic(t.cfg.Prefix), t.CheckSchemasTopic(ctx)); err != nil {
		return err
	}

	if err := t.planCompacted(plan, ConsumersTopic(t.cfg.Prefix), t.CheckConsumersTopic(ctx)); err != nil {
		return err
	}

	if err := t.planOperationsTopic(ctx, plan); err != nil {
		return err
	}

	return t.planKeysTopic(ctx, plan)
}
