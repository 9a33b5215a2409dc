package topology

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// FindExpiring returns a finding for each setting that makes Kafka delete records that must be kept: events (by age,
// size or compaction), commands (by compaction) and dead letters (by age). Without the permission to describe settings,
// it finds nothing. It returns the same errors as Check.
func (t *Topology) FindExpiring(ctx context.Context) (found []Finding, err error) {
	seen := &observed{}
	if seen.topics, err = t.describeAggregateTopics(ctx); err != nil {
		return nil, t.wrapError("list topics", err)
	}

	if err := t.loadSettingsIfAllowed(ctx, seen.topics); err != nil {
		return nil, err
	}

	for _, aggregate := range t.aggregates {
		found = append(found, seen.findExpiring(aggregate, TopicsOf(t.cfg.Prefix, aggregate))...)
	}

	return found, nil
}

// MinRetention returns the age below which the settings of a topic let Kafka delete no record. It returns 0 if there
// is no such age, if records never expire, and without the permission to describe settings. It returns the same errors
// as Check.
func (t *Topology) MinRetention(ctx context.Context, topic string) (time.Duration, error) {
	topics := map[string]observedTopic{topic: {}}
	if err := t.loadSettingsIfAllowed(ctx, topics); err != nil {
		return 0, err
	}

	settings := topics[topic].settings
	milliseconds := parseNumber(settings[retentionMS])
	expiresOnlyByAge := settings[cleanupPolicy] == "delete" && settings[retentionBytes] == "-1"
	if !expiresOnlyByAge || milliseconds < 0 || milliseconds >= unlimitedMS {
		return 0, nil
	}

	return time.Duration(milliseconds) * time.Millisecond, nil
}

// loadSettingsIfAllowed adds the settings to topics. If the Kafka user lacks the permission, the settings stay unknown,
// and `topology verify` has to check them.
func (t *Topology) loadSettingsIfAllowed(ctx context.Context, topics map[string]observedTopic) error {
	err := t.loadSettings(ctx, topics)
	denied := errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.ClusterAuthorizationFailed)
	if err != nil && !denied {
		return t.wrapError("describe topics", err)
	}

	return nil
}

// findExpiring implements FindExpiring for one aggregate type.
func (o *observed) findExpiring(aggregate string, topics Topics) (found []Finding) {
	requirements := []struct{ topic, setting, want, loses string }{
		{topics.Events, retentionMS, "-1", "older events"},
		{topics.Events, retentionBytes, "-1", "the oldest events"},
		{topics.Events, cleanupPolicy, "delete", "all but the last event of each stream"},
		{topics.Commands, cleanupPolicy, "delete", "commands that have not been decided"},
		{topics.DeadLetters, cleanupPolicy, "compact", "old dead letters"},
	}
	for _, required := range requirements {
		if got, known := o.topics[required.topic].settings[required.setting]; known && got != required.want {
			found = append(found, Finding{
				Level:     Problem,
				Aggregate: aggregate,
				Topic:     required.topic,
				Setting:   required.setting,
				Want:      required.want,
				Got:       got,
				Message: fmt.Sprintf("%s of topic %s is %s, so Kafka would delete %s permanently; it must be %s: run "+
					"`cqrsflow topology apply`",
					required.setting, required.topic, got, required.loses, required.want),
			})
		}
	}

	return found
}
