package topology

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
)

// sharedTopic is a topic that belongs to no log. It has the settings that a topic of its kind has in the log "like".
type sharedTopic struct {
	name string
	kind topicKind
	like string
}

func (c Config) sharedTopics() []sharedTopic {
	topics := []sharedTopic{
		{name: SchemasTopic(c.Prefix), kind: snapshotsKind},
		{name: ConsumersTopic(c.Prefix), kind: snapshotsKind},
		{name: OperationsTopic(c.Prefix), kind: snapshotsKind},
	}
	if len(c.Personal) > 0 {
		topics = append(topics, c.keysTopic())
	}

	return topics
}

// keysTopic keeps the copy of a key as long as its command, which has the same data in clear text.
func (c Config) keysTopic() sharedTopic {
	return sharedTopic{name: KeysTopic(c.Prefix), kind: commandsKind, like: c.Personal[0]}
}

// kindOf returns the kind of a topic that is shared or belongs to a log, and the log whose settings it has.
func (c Config) kindOf(aggregate, topic string) (kind topicKind, like string) {
	for _, shared := range c.sharedTopics() {
		if shared.name == topic {
			return shared.kind, shared.like
		}
	}

	return topicKind(slices.Index(TopicsOf(c.Prefix, aggregate).All(), topic)), aggregate
}

// eachShared calls visit for each shared topic that exists, and whose settings the Kafka user may see. The user of a
// single role has no rights on some of them.
func (t *Topology) eachShared(ctx context.Context, visit func(sharedTopic, observedTopic)) error {
	for _, topic := range t.cfg.sharedTopics() {
		found, err := describe(ctx, t.client, topic.name)
		if err != nil && !errors.Is(err, kerr.TopicAuthorizationFailed) {
			return t.wrapError("look for the topic "+topic.name, err)
		}
		if len(found) == 0 {
			continue
		}

		if err := t.loadSettingsIfAllowed(ctx, found); err != nil {
			return err
		}

		if found[topic.name].settings != nil {
			visit(topic, found[topic.name])
		}
	}

	return nil
}

// planSharedSettings plans the settings of the shared topics that exist. PlanSharedTopics plans the missing ones.
func (t *Topology) planSharedSettings(ctx context.Context, plan *Plan) error {
	var shared Plan
	err := t.eachShared(ctx, func(topic sharedTopic, found observedTopic) {
		t.cfg.planSettings(&shared, topic.like, topic.name, topic.kind, found)
	})
	for _, change := range shared.Changes {
		change.Aggregate = ""
		plan.Changes = append(plan.Changes, change)
	}

	plan.Problems = append(plan.Problems, withoutAggregate(shared.Problems)...)
	return err
}

// verifyShared checks the shared topics that exist.
func (t *Topology) verifyShared(ctx context.Context) (findings []Finding, err error) {
	err = t.eachShared(ctx, func(topic sharedTopic, found observedTopic) {
		findings = append(findings, t.cfg.verifyTopic(topic.like, topic.name, topic.kind, found)...)
	})
	return withoutAggregate(findings), err
}

func withoutAggregate(findings []Finding) []Finding {
	for i := range findings {
		findings[i].Aggregate = ""
	}

	return findings
}
