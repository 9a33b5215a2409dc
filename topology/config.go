package topology

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

// Defaults of Config.
const (
	DefaultReplication      int16 = 3
	DefaultCommandRetention       = 30 * 24 * time.Hour
)

// BrokerDefault is the value of Config.Replication that uses the brokers' default number of replicas.
const BrokerDefault int16 = -1

// Forever is the value of Config.CommandRetention that keeps commands and outcomes forever.
const Forever time.Duration = -1

// Limits of Config.
const (
	// minCommandRetention is needed for the deduplication window, which is restored from outcomes that are up to 24 h
	// old.
	minCommandRetention = 24 * time.Hour
	// maxTopicName is Kafka's limit for the length of a topic name.
	maxTopicName = 249
)

// Config describes the topics. A field with the zero value gets its default.
type Config struct {
	// Prefix is the beginning of every topic's name. It consists of letters, digits, dots, underscores and dashes.
	// Default DefaultPrefix.
	Prefix string
	// Partitions is the number of partitions of a new log, 1 to 10,000. Default DefaultPartitions. It does not apply to
	// the logs in BuiltIn and to boundaries without tenants, which get one partition. The partition count of an
	// existing topic never changes.
	Partitions int32
	// LogPartitions overrides the number of partitions for single logs, by name. It has the same bounds as Partitions.
	LogPartitions map[string]int32
	// BuiltIn contains the names of the logs of cqrsflow's own aggregate types, which get few commands.
	BuiltIn []string
	// Replication is the number of replicas of every new topic. Default DefaultReplication. Use 1 for a single broker,
	// or BrokerDefault to leave it to the brokers.
	Replication int16
	// CommandRetention is how long commands and outcomes are kept, at least 24 h. Default DefaultCommandRetention;
	// negative means forever. Apply can extend the retention of an existing topic, but never shortens it.
	CommandRetention time.Duration
	// Layouts contains the layout of each aggregate type and boundary, by name. The default is the zero Layout.
	Layouts map[string]Layout
	// Personal contains the names of the aggregate types and boundaries with personal data. Their commands and outcomes
	// are kept for at most MaxPersonalRetention, and Apply shortens a longer retention. See personal.go.
	Personal []string
	// EventBytes is the maximum size of an event's body, with which Check and Verify compare the topics' limits. By
	// default, they do not compare them.
	EventBytes int64
}

// withDefaults returns a copy of the Config in which the zero fields have their default values.
func (c Config) withDefaults() Config {
	c.Prefix = cmp.Or(c.Prefix, DefaultPrefix)
	c.Partitions = cmp.Or(c.Partitions, DefaultPartitions)
	c.Replication = cmp.Or(c.Replication, DefaultReplication)
	c.CommandRetention = cmp.Or(c.CommandRetention, DefaultCommandRetention)
	return c
}

// minInSync returns min.insync.replicas for every topic: the number of replicas that must have a record before it
// counts as written. It returns 0 if the brokers' default applies, which is the case with BrokerDefault.
func (c Config) minInSync() int {
	switch {
	case c.Replication == BrokerDefault:
		return 0
	case c.Replication >= 3:
		return 2
	}

	return 1
}

var prefixPattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]*$`)

// Validate returns an event.ErrConfig for the first field that is out of bounds. Zero fields are valid.
func (c Config) Validate() error {
	invalid := func(field string, value any, bound string) error {
		return fmt.Errorf("%w: topology %s is %v; it must be %s", event.ErrConfig, field, value, bound)
	}
	c = c.withDefaults()
	switch {
	case !prefixPattern.MatchString(c.Prefix):
		return invalid("Prefix", strconv.Quote(c.Prefix), "letters, digits, dots, underscores and dashes")
	case len(c.Prefix) > maxTopicName/2:
		return invalid("Prefix", strconv.Quote(c.Prefix), fmt.Sprintf("at most %d characters", maxTopicName/2))
	case c.Partitions < 1 || c.Partitions > maxPartitions:
		return invalid("Partitions", c.Partitions, fmt.Sprintf("1 to %d", maxPartitions))
	case c.Replication < 1 && c.Replication != BrokerDefault:
		return invalid("Replication", c.Replication, "at least 1, or -1 for the brokers' default")
	case c.CommandRetention >= 0 && c.CommandRetention < minCommandRetention:
		return invalid("CommandRetention", c.CommandRetention,
			fmt.Sprintf("at least %v, or negative for no limit", minCommandRetention))
	}

	for log, count := range c.LogPartitions {
		if count < 1 || count > maxPartitions {
			return invalid("LogPartitions of "+log, count, fmt.Sprintf("1 to %d", maxPartitions))
		}
	}

	return nil
}

// Names of topic settings (https://kafka.apache.org/documentation/#topicconfigs).
const (
	cleanupPolicy   = "cleanup.policy"
	retentionMS     = "retention.ms"
	retentionBytes  = "retention.bytes"
	timestampType   = "message.timestamp.type"
	minISR          = "min.insync.replicas"
	uncleanElection = "unclean.leader.election.enable"
	segmentMS       = "segment.ms"
	compactionLagMS = "max.compaction.lag.ms"
)

// appendTime is the value of timestampType with which records get the broker's time.
const appendTime = "LogAppendTime"

// topicKind identifies one of an aggregate type's topics. The values are the indexes in Topics.All.
type topicKind int

const (
	commandsKind topicKind = iota
	eventsKind
	outcomesKind
	snapshotsKind
	deadLettersKind
)

// setting is a topic setting and its intended value.
type setting struct{ name, value string }

// settings returns the settings for an aggregate type's topic of that kind, in the order in which they are shown.
func (c Config) settings(aggregate string, kind topicKind) []setting {
	var settings []setting
	switch kind {
	case eventsKind: // the event store: nothing is ever deleted
		settings = []setting{{cleanupPolicy, "delete"}, {retentionMS, "-1"}, {retentionBytes, "-1"}}
	case commandsKind, outcomesKind:
		retention := int64(-1)
		if duration := c.commandRetention(aggregate); duration >= 0 {
			retention = duration.Milliseconds()
		}

		settings = []setting{
			{cleanupPolicy, "delete"},
			{retentionMS, strconv.FormatInt(retention, 10)},
			{retentionBytes, "-1"},
		}
	case snapshotsKind, deadLettersKind:
		settings = []setting{{cleanupPolicy, "compact"}}
	}

	if c.isPersonal(aggregate) {
		settings = append(settings, personalSettings(kind)...)
	}

	// With the producer's timestamp, a command that is backdated to 1997 would expire immediately.
	settings = append(settings, setting{timestampType, appendTime}, setting{uncleanElection, "false"})
	if n := c.minInSync(); n > 0 {
		settings = append(settings, setting{minISR, strconv.Itoa(n)})
	}

	return settings
}
