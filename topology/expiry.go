package topology

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
)

// FindExpiring returns the settings by which Kafka would delete records that must be kept: events, by age, size or
// compaction; commands, by compaction; what is parked, by age. Without the permission to describe settings, it finds
// none. Its errors are those of Check.
func (t *Topology) FindExpiring(ctx context.Context) (found []Finding, err error) {
	seen := &observed{}
	if seen.topics, err = t.topics(ctx); err != nil {
		return nil, t.wrap("list topics", err)
	}

	if err := t.knownSettings(ctx, seen.topics); err != nil {
		return nil, err
	}

	for _, a := range t.aggregates {
		found = append(found, seen.expiring(a, TopicsOf(t.cfg.Prefix, a))...)
	}

	return found, nil
}

// knownSettings adds the settings to topics. Without the permission for that, nothing is known, and `topology verify`
// has to check them.
func (t *Topology) knownSettings(ctx context.Context, topics map[string]observedTopic) error {
	if err := t.settings(ctx, topics); err != nil && !errors.Is(err, kerr.TopicAuthorizationFailed) &&
		!errors.Is(err, kerr.ClusterAuthorizationFailed) {
		return t.wrap("describe topics", err)
	}

	return nil
}

func (o *observed) expiring(aggregate string, topics Topics) (found []Finding) {
	for _, need := range []struct{ topic, setting, want, loses string }{
		{topics.Events, retentionMS, "-1", "older events"},
		{topics.Events, retentionBytes, "-1", "the oldest events"},
		{topics.Events, cleanupPolicy, "delete", "all but the last event of each stream"},
		{topics.Commands, cleanupPolicy, "delete", "commands that have not been decided"},
		{topics.DeadLetters, cleanupPolicy, "compact", "what has been parked for long"},
	} {
		if got, known := o.topics[need.topic].settings[need.setting]; known && got != need.want {
			found = append(found, Finding{
				Level:     Problem,
				Aggregate: aggregate,
				Topic:     need.topic,
				Setting:   need.setting,
				Want:      need.want,
				Got:       got,
				Message: fmt.Sprintf("%s of topic %s is %s, so Kafka would delete %s for good; it must be %s: run "+
					"`cqrsflow topology apply`",
					need.setting, need.topic, got, need.loses, need.want),
			})
		}
	}

	return found
}
