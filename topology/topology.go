package topology

import (
	"context"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
)

// ErrNotApplied reports that topics are missing or not recorded yet. The command 'topology apply' fixes that, and it
// may already be running. It wraps event.ErrConfig.
var ErrNotApplied = fmt.Errorf("%w: the topology has not been applied", event.ErrConfig)

// Topology inspects and changes the topics of some aggregate types. It is safe for concurrent use.
type Topology struct {
	// CheckLosses, if set, is called by a recovery with the losses of an aggregate type, before it changes anything of
	// that type. An error ends the recovery.
	CheckLosses func(context.Context, []Loss) error

	client     *kgo.Client
	cfg        Config
	aggregates []string
	// err is the result of validate. Every method returns it.
	err error
}

// New returns a Topology without contacting Kafka. The caller keeps ownership of the client. The client must have no
// group, no topics to consume and no transactional ID, because its options are also used for short-lived clients. If
// the Config is invalid, the client is unsuitable or there is no aggregate type, every method returns an error.
func New(client *kgo.Client, cfg Config, aggregates []string) *Topology {
	t := &Topology{client: client, cfg: cfg.withDefaults(), aggregates: slices.Clone(aggregates)}
	t.err = t.validate()
	return t
}

// validate checks the arguments of New.
func (t *Topology) validate() error {
	if err := t.cfg.Validate(); err != nil {
		return err
	}
	if len(t.aggregates) == 0 {
		return fmt.Errorf("%w: topology: there is no aggregate type", event.ErrConfig)
	}

	for _, aggregate := range t.aggregates {
		for _, topic := range TopicsOf(t.cfg.Prefix, aggregate).All() {
			if len(topic) > maxTopicName {
				return fmt.Errorf("%w: topology: the topic name %q has %d characters; Kafka allows %d",
					event.ErrConfig, topic, len(topic), maxTopicName)
			}
		}
	}

	for _, opt := range []any{kgo.ConsumerGroup, kgo.TransactionalID} {
		if v, _ := t.client.OptValue(opt).(string); v != "" {
			return fmt.Errorf("%w: topology needs a client without group and transactional ID; this one has %q",
				event.ErrConfig, v)
		}
	}

	return nil
}

// Actual describes an aggregate type's topics on Kafka.
type Actual struct {
	Topics Topics
	// Partitions is the number of partitions of each topic.
	Partitions int32
	// TopicIDs distinguish a topic from a later one with the same name.
	TopicIDs map[string][16]byte
	// SettingsUnchecked is true if the Kafka user may not describe the settings of the topics.
	SettingsUnchecked bool
	// IsClosed is true if the commands topic accepts no records (see Topology.CloseCommands).
	IsClosed bool
	// KeepsPersonalData describes each setting that keeps erased personal data for longer than configured.
	KeepsPersonalData []string
	// TooSmall describes each topic that refuses records of Config.EventBytes.
	TooSmall []Finding
}

// Check returns the existing topics by aggregate type. Every role calls it when it starts.
//
// It returns event.ErrConfig if an operator has to fix one of these problems first:
//   - Topics are missing (ErrNotApplied).
//   - The Layout differs from the recorded layout.
//   - Partition counts differ between topics, or from the recorded count.
//   - Commands do not get the broker's timestamp.
//   - Kafka would delete records that must be kept (see FindExpiring).
//   - The brokers lack a required request (docs/reference/kafka-requests.md).
//   - A restore is incomplete.
//
// It returns event.ErrCorrupt if a topic was deleted, or deleted and recreated, because its log is then lost. It
// returns event.ErrUnavailable if Kafka does not respond. Use Verify to check the other settings.
func (t *Topology) Check(ctx context.Context) (map[string]Actual, error) {
	seen, err := t.observe(ctx, skipSettings)
	if err != nil {
		return nil, err
	}

	if err := t.loadSettingsIfAllowed(ctx, seen.topics); err != nil {
		return nil, err
	}

	if err := t.checkRestoreComplete(ctx); err != nil {
		return nil, err
	}

	found, err := seen.check(t.cfg.Prefix, t.aggregates)
	for aggregate, actual := range found {
		actual.KeepsPersonalData = t.cfg.findKeeping(seen, aggregate)
		actual.TooSmall = t.cfg.findTooSmall(seen, aggregate)
		found[aggregate] = actual
	}

	return found, err
}

// topicIDBytes is the length of a Kafka topic ID.
const topicIDBytes = 16

// RecordedTopicIDs returns the recorded topic IDs by topic name. It returns the same errors as Check, except that lost
// or missing topics are not errors.
func (t *Topology) RecordedTopicIDs(ctx context.Context) (map[string][16]byte, error) {
	seen, err := t.observe(ctx, skipSettings)
	if err != nil {
		return nil, err
	}

	ids := map[string][16]byte{}
	for aggregate, record := range seen.recorded {
		if record == nil || !slices.Contains(t.aggregates, aggregate) {
			continue
		}

		for name, text := range record.Topics {
			id, err := base64.RawURLEncoding.DecodeString(text)
			if err != nil || len(id) != topicIDBytes {
				return nil, fmt.Errorf("%w: the record %s of %s: %q is not a topic ID",
					event.ErrCorrupt, RecordKey, aggregate, text)
			}

			ids[name] = [16]byte(id)
		}
	}

	return ids, nil
}

// check implements Topology.Check for the observed state.
func (o *observed) check(prefix string, aggregates []string) (map[string]Actual, error) {
	if err := o.checkLayouts(aggregates); err != nil {
		return nil, err
	}

	// Report the missing topics of all aggregate types together, because one run of apply creates them all.
	var missing []string
	result := make(map[string]Actual, len(aggregates))
	for _, aggregate := range aggregates {
		topics := TopicsOf(prefix, aggregate)
		if err := lossError(aggregate, o.losses(aggregate, topics)); err != nil {
			return nil, err
		}

		absent := o.missing(topics)
		if len(absent) > 0 {
			missing = append(missing, absent...)
			continue
		}

		partitions, problem := o.partitions(aggregate, topics)
		if problem != "" {
			return nil, fmt.Errorf("%w: %s", event.ErrConfig, problem)
		}

		if problem := o.unrecordedProblem(aggregate); problem != "" {
			return nil, fmt.Errorf("%w: %s", ErrNotApplied, problem)
		}

		if got, known := o.topics[topics.Commands].settings[timestampType]; known && got != appendTime {
			return nil, fmt.Errorf("%w: %s of topic %s is %s: without the broker's time, it is unknown whether a "+
				"command's signature had expired; run `cqrsflow topology apply`",
				event.ErrConfig, timestampType, topics.Commands, got)
		}

		if found := o.findExpiring(aggregate, topics); len(found) > 0 {
			return nil, fmt.Errorf("%w: %s", event.ErrConfig, found[0].Message)
		}

		actual := Actual{
			Topics:            topics,
			Partitions:        partitions,
			TopicIDs:          map[string][16]byte{},
			SettingsUnchecked: o.topics[topics.Events].settings == nil,
			IsClosed:          o.topics[topics.Commands].isClosed(),
		}
		for _, name := range topics.All() {
			actual.TopicIDs[name] = o.topics[name].id
		}

		result[aggregate] = actual
	}

	if len(missing) > 0 {
		return nil, fmt.Errorf("%w: missing topics: %s; run `cqrsflow topology apply`",
			ErrNotApplied, joinTopicNames(missing))
	}

	return result, nil
}

// partitions returns the number of partitions that all topics of an aggregate type have, or a description of the
// problem if the counts differ.
func (o *observed) partitions(aggregate string, topics Topics) (count int32, problem string) {
	count = o.topics[topics.Events].partitions
	for _, name := range topics.All() {
		if o.topics[name].partitions != count {
			counts := make([]string, 0, len(topics.All()))
			for _, name := range topics.All() {
				counts = append(counts, fmt.Sprintf("%s has %d", name, o.topics[name].partitions))
			}

			return 0, fmt.Sprintf("the topics of %s have different partition counts (%s): "+
				"a stream's records must be in the same partition of all topics", aggregate, strings.Join(counts, ", "))
		}
	}

	if r := o.recorded[aggregate]; r != nil && r.Partitions != count {
		return 0, fmt.Sprintf("the topics of %s have %d partitions, but %d were recorded when they were created, so "+
			"streams would be looked up in the wrong partition; "+
			"changing the number requires a migration to new topics "+
			"(docs/guides/scaling.md#change-the-number-of-partitions)",
			aggregate, count, r.Partitions)
	}

	return count, ""
}

// missing returns the topics that do not exist.
func (o *observed) missing(topics Topics) []string {
	var missing []string
	for _, name := range topics.All() {
		if _, ok := o.topics[name]; !ok {
			missing = append(missing, name)
		}
	}

	return missing
}

// maxTopicsInMessage is the maximum number of topics that a message names.
const maxTopicsInMessage = 12

// joinTopicNames joins the names of topics, up to maxTopicsInMessage, and adds how many more there are.
func joinTopicNames(topics []string) string {
	if more := len(topics) - maxTopicsInMessage; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(topics[:maxTopicsInMessage], ", "), more)
	}

	return strings.Join(topics, ", ")
}
