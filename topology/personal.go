package topology

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"time"
)

// Commands, outcomes and snapshots contain personal data as clear text, so Kafka must remove them soon after an
// erasure. The GDPR allows a month (Art. 12(3)). Kafka removes data only by whole segments:
//
//   - It deletes a segment when the segment's last record is older than retention.ms, even in an idle partition. That
//     record is at most segment.ms younger than the segment's first record.
//   - It compacts a closed segment when the segment's first record is older than max.compaction.lag.ms (KIP-354). After
//     that time, the next record also closes the active segment. The command processor writes such records.

const (
	// MaxPersonalRetention limits Config.CommandRetention for logs with personal data.
	MaxPersonalRetention = 7 * 24 * time.Hour
	// personalSegmentAge is segment.ms or max.compaction.lag.ms of these logs. Some providers reject values of a few
	// hours.
	personalSegmentAge = 24 * time.Hour
)

func (c Config) isPersonal(aggregate string) bool { return slices.Contains(c.Personal, aggregate) }

// commandRetention returns how long the commands and outcomes of an aggregate type are kept. Negative means forever.
func (c Config) commandRetention(aggregate string) time.Duration {
	exceedsLimit := c.CommandRetention < 0 || c.CommandRetention > MaxPersonalRetention
	if exceedsLimit && c.isPersonal(aggregate) {
		return MaxPersonalRetention
	}

	return c.CommandRetention
}

// personalSettings returns the additional settings for a topic of a log with personal data.
func personalSettings(kind topicKind) []setting {
	age := strconv.FormatInt(personalSegmentAge.Milliseconds(), 10)
	switch kind {
	case commandsKind, outcomesKind:
		return []setting{{segmentMS, age}}
	case snapshotsKind:
		return []setting{{compactionLagMS, age}}
	default:
		return nil
	}
}

// lifetimeSettings returns the settings whose sum is the time for which a topic keeps an obsolete record with clear
// text. The result is empty if the topic has no clear text.
func lifetimeSettings(kind topicKind) []string {
	switch kind {
	case commandsKind, outcomesKind:
		return []string{retentionMS, segmentMS}
	case snapshotsKind:
		return []string{compactionLagMS}
	default:
		return nil
	}
}

// keepsPersonalData reports whether a topic keeps erased personal data for longer with the actual value of a setting
// than with the wanted value.
func (c Config) keepsPersonalData(aggregate string, kind topicKind, wanted setting, actual string) bool {
	return c.isPersonal(aggregate) && slices.Contains(lifetimeSettings(kind), wanted.name) &&
		isLonger(actual, wanted.value)
}

// describeKeeping describes a setting for which keepsPersonalData is true.
func describeKeeping(topic string, wanted setting, actual string) string {
	return fmt.Sprintf("topic %s keeps erased personal data for longer than configured: %s is %s, not %s",
		topic, wanted.name, actual, wanted.value)
}

// findKeeping describes the settings of an aggregate type's topics for which keepsPersonalData is true.
func (c Config) findKeeping(seen *observed, aggregate string) (found []string) {
	for kind, topic := range TopicsOf(c.Prefix, aggregate).All() {
		for _, wanted := range c.settings(aggregate, topicKind(kind)) {
			actual, known := seen.topics[topic].settings[wanted.name]
			if known && c.keepsPersonalData(aggregate, topicKind(kind), wanted, actual) {
				found = append(found, describeKeeping(topic, wanted, actual))
			}
		}
	}

	return found
}

// Lifetime is the longest time for which a topic keeps a command or an outcome after it was written, or a snapshot
// after it was replaced. It excludes the delays of the brokers' background work.
type Lifetime struct {
	Max time.Duration
	// Problem explains why there is no known limit. It is empty if Max is valid.
	Problem string
}

// Lifetimes returns the lifetimes of the keys topic and of all commands, outcomes and snapshots topics by name,
// according to their actual settings. It returns the same errors as Check.
func (t *Topology) Lifetimes(ctx context.Context) (map[string]Lifetime, error) {
	topics, err := t.describeAggregateTopics(ctx)
	if err != nil {
		return nil, t.wrapError("list topics", err)
	}

	keysTopic := KeysTopic(t.cfg.Prefix)
	keys, err := describe(ctx, t.client, keysTopic)
	if err != nil {
		return nil, t.wrapError("look for the topic "+keysTopic, err)
	}

	maps.Copy(topics, keys)
	if err := t.loadSettingsIfAllowed(ctx, topics); err != nil {
		return nil, err
	}

	lifetimes := map[string]Lifetime{}
	if len(keys) > 0 {
		lifetimes[keysTopic] = lifetimeOf(keysTopic, commandsKind, topics[keysTopic].settings)
	}

	for _, aggregate := range t.aggregates {
		for kind, name := range TopicsOf(t.cfg.Prefix, aggregate).All() {
			if len(lifetimeSettings(topicKind(kind))) > 0 {
				lifetimes[name] = lifetimeOf(name, topicKind(kind), topics[name].settings)
			}
		}
	}

	return lifetimes, nil
}

// unlimitedMS is the value from which a setting counts as unlimited: about 70 years. The default of
// max.compaction.lag.ms is the largest int64.
const unlimitedMS = math.MaxInt64 / 4 / int64(time.Millisecond)

// lifetimeOf computes the Lifetime of a topic. settings is nil if they could not be read.
func lifetimeOf(topic string, kind topicKind, settings map[string]string) Lifetime {
	if settings == nil {
		return Lifetime{Problem: fmt.Sprintf(
			"this Kafka user may not see the settings of topic %s; `cqrsflow doctor` prints the missing ACL", topic)}
	}

	unlimited := func(name string) Lifetime {
		return Lifetime{Problem: fmt.Sprintf("%s of topic %s is %s; run `cqrsflow topology apply`",
			name, topic, settings[name])}
	}
	policy := "delete"
	if kind == snapshotsKind {
		policy = "compact"
	}

	if settings[cleanupPolicy] != policy {
		return unlimited(cleanupPolicy)
	}

	var total time.Duration
	for _, name := range lifetimeSettings(kind) {
		value, known := settings[name]
		if !known {
			return Lifetime{Problem: fmt.Sprintf("the brokers do not report %s of topic %s", name, topic)}
		}

		milliseconds := parseNumber(value)
		if milliseconds < 0 || milliseconds >= unlimitedMS {
			return unlimited(name)
		}

		total += time.Duration(milliseconds) * time.Millisecond
	}

	return Lifetime{Max: total}
}
