package topology

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
)

// SchemasTopic returns the name of the topic in which every release of the application records its schemas
// (internal/kafka/evolution/FORMAT.md). It has one compacted partition. An empty prefix means DefaultPrefix.
func SchemasTopic(prefix string) string {
	return cmp.Or(prefix, DefaultPrefix) + ".schemas"
}

// ConsumersTopic returns the name of the topic with the pauses and problems of consumers
// (internal/kafka/consumerstate/FORMAT.md). It has one compacted partition. An empty prefix means DefaultPrefix.
func ConsumersTopic(prefix string) string {
	return cmp.Or(prefix, DefaultPrefix) + ".consumers"
}

// OperationsTopic returns the name of the topic that records the actions of operators
// (internal/kafka/operations/FORMAT.md). It has one compacted partition. An empty prefix means DefaultPrefix.
func OperationsTopic(prefix string) string {
	return cmp.Or(prefix, DefaultPrefix) + ".operations"
}

// CheckSchemasTopic returns an error that wraps ErrNotApplied if the schemas topic does not exist, and one that wraps
// event.ErrConfig if Kafka would delete its records by age. Otherwise it returns the same errors as Check.
func (t *Topology) CheckSchemasTopic(ctx context.Context) error {
	return t.checkCompacted(ctx, SchemasTopic(t.cfg.Prefix), "the recorded schemas")
}

// CheckConsumersTopic is like CheckSchemasTopic, for the consumers topic.
func (t *Topology) CheckConsumersTopic(ctx context.Context) error {
	return t.checkCompacted(ctx, ConsumersTopic(t.cfg.Prefix), "the pauses of consumers")
}

// CheckOperationsTopic is like CheckSchemasTopic, for the operations topic.
func (t *Topology) CheckOperationsTopic(ctx context.Context) error {
	err := t.checkCompacted(ctx, OperationsTopic(t.cfg.Prefix), "the recorded drops of jobs")
	if errors.Is(err, ErrNotApplied) {
		return fmt.Errorf("%w, or `cqrsflow recover` if the topic has been lost with its recorded drops", err)
	}

	return err
}

// EnsureConsumersTopic creates the consumers topic if it is missing, as it can be after a loss.
func (t *Topology) EnsureConsumersTopic(ctx context.Context) error {
	return t.ensureCompacted(ctx, ConsumersTopic(t.cfg.Prefix), t.CheckConsumersTopic(ctx))
}

// EnsureOperationsTopic is like EnsureConsumersTopic, for the operations topic.
func (t *Topology) EnsureOperationsTopic(ctx context.Context) error {
	return t.ensureCompacted(ctx, OperationsTopic(t.cfg.Prefix), t.CheckOperationsTopic(ctx))
}

// planOperationsTopic plans the creation of a missing operations topic, unless the system has run before. In that case,
// an empty topic would hide the loss of the recorded drops, so only a recovery creates it.
func (t *Topology) planOperationsTopic(ctx context.Context, plan *Plan) error {
	checkErr := t.CheckOperationsTopic(ctx)
	if !errors.Is(checkErr, ErrNotApplied) {
		return checkErr
	}

	hasRun, err := t.hasRecordedSchemas(ctx)
	if err != nil {
		return err
	}

	topic := OperationsTopic(t.cfg.Prefix)
	if !hasRun {
		return t.planCompacted(plan, topic, checkErr)
	}

	message := topic + " has been lost with the recorded drops of jobs; run `cqrsflow recover`"
	plan.Problems = append(plan.Problems, Finding{Level: Problem, Topic: topic, Message: message})
	return nil
}

func (t *Topology) hasRecordedSchemas(ctx context.Context) (bool, error) {
	topic := SchemasTopic(t.cfg.Prefix)
	_, err := t.requireTopic(ctx, topic)
	if errors.Is(err, ErrNotApplied) {
		return false, nil
	}
	if err != nil {
		return false, err
	}

	ends, err := partitionlog.Ends(ctx, kadm.NewClient(t.client), 0, topic)
	return ends[topic] > 0, err
}

// ensureCompacted applies the change of planCompacted.
func (t *Topology) ensureCompacted(ctx context.Context, topic string, checkErr error) error {
	var plan Plan
	if err := t.planCompacted(&plan, topic, checkErr); err != nil {
		return err
	}

	return t.Apply(ctx, &plan)
}

// checkCompacted checks that a topic exists, has one partition and is compacted. contents describes its records for
// the error.
func (t *Topology) checkCompacted(ctx context.Context, topic, contents string) error {
	found, err := t.requireTopic(ctx, topic)
	if err != nil {
		return err
	}

	if count := found[topic].partitions; count != 1 {
		return fmt.Errorf("%w: topic %s has %d partitions, but %s are read only from the first; create it with one",
			event.ErrConfig, topic, count, contents)
	}

	if err := t.loadSettingsIfAllowed(ctx, found); err != nil {
		return err
	}

	if policy, known := found[topic].settings[cleanupPolicy]; known && policy != "compact" {
		return fmt.Errorf("%w: %s of topic %s is %s, so Kafka would delete %s; set it to compact",
			event.ErrConfig, cleanupPolicy, topic, policy, contents)
	}

	return nil
}

// requireTopic describes one topic. The error wraps ErrNotApplied if the topic does not exist.
func (t *Topology) requireTopic(ctx context.Context, topic string) (map[string]observedTopic, error) {
	found, err := describe(ctx, t.client, topic)
	if err != nil {
		return nil, t.wrapError("look for the topic "+topic, err)
	}
	if len(found) == 0 {
		return nil, fmt.Errorf("%w: missing topic: %s; run `cqrsflow topology apply`", ErrNotApplied, topic)
	}

	return found, nil
}

// planCompacted adds the creation of a compacted topic with one partition to a plan, if checkErr, the result of its
// check, says that the topic is missing. It returns any other error.
func (t *Topology) planCompacted(plan *Plan, topic string, checkErr error) error {
	if !errors.Is(checkErr, ErrNotApplied) {
		return checkErr
	}

	// All compacted topics have the same settings as a snapshots topic.
	plan.Changes = append(plan.Changes, t.cfg.createChange("", topic, snapshotsKind, 1))
	return nil
}
