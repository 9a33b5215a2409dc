package topology

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
)

// observed is the state of Kafka at one moment. It is read first, so that check, plan and verify need no I/O.
type observed struct {
	topics map[string]observedTopic
	// recorded contains the topology record (see RecordKey) of each aggregate type, or nil if the type has no record.
	recorded map[string]*recorded
	// layouts are the application's layouts.
	layouts map[string]Layout
}

// observedTopic is the state of one topic.
type observedTopic struct {
	id         [16]byte
	partitions int32
	// replicas and inSync are the lowest numbers of replicas, and of replicas in sync, among the partitions.
	replicas, inSync int
	// leaderless is the number of partitions without a leader.
	leaderless int
	// settings is nil until the settings are loaded.
	settings map[string]string
}

// pingTimeout limits the wait for the first response. Later requests are limited by the client's own retry timeout.
const pingTimeout = 10 * time.Second

// Values for the parameter withSettings of observe.
const (
	includeSettings = true
	skipSettings    = false
)

// observe reads the state of the topics and their topology records from Kafka.
func (t *Topology) observe(ctx context.Context, withSettings bool) (*observed, error) {
	if t.err != nil {
		return nil, t.err
	}

	if err := t.ping(ctx); err != nil {
		return nil, err
	}

	seen := &observed{recorded: map[string]*recorded{}, layouts: t.cfg.Layouts}
	var err error
	if seen.topics, err = t.describeAggregateTopics(ctx); err != nil {
		return nil, t.wrapError("list topics", err)
	}

	if withSettings {
		if err := t.loadSettings(ctx, seen.topics); err != nil {
			return nil, t.wrapError("describe topics", err)
		}
	}

	if err := t.readRecords(ctx, seen); err != nil {
		return nil, t.wrapError("read the recorded topology", err)
	}

	return seen, nil
}

// ping checks quickly whether any broker responds, and then whether the brokers support all required requests.
func (t *Topology) ping(ctx context.Context) error {
	pingCtx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	if err := t.client.Ping(pingCtx); err != nil {
		if errors.Is(ctx.Err(), context.Canceled) {
			err = ctx.Err()
		}

		return t.wrapError("reach Kafka", t.explainFailedPing(pingCtx, err))
	}

	versions, err := kafkaclient.QueryVersions(ctx, t.client)
	if err != nil {
		return t.wrapError("get the brokers' features", err)
	}

	return versions.CheckRequired()
}

// explainFailedPing returns pingErr, unless the brokers lack the request that a ping sends.
func (t *Topology) explainFailedPing(ctx context.Context, pingErr error) error {
	if hint, _ := connectionHint(pingErr); hint != "" {
		return pingErr // The cause is known, and a rejected login should not be repeated.
	}

	// A request to a specific broker is not retried, so a refused connection is still reported at once.
	err := kafkaclient.Require(ctx, t.client.SeedBrokers()[0], kmsg.Metadata)
	if errors.Is(err, kafkaclient.ErrUnsupported) {
		return err
	}

	return pingErr
}

// wrapError adds the failed operation and an error category, such as event.ErrUnavailable, to a Kafka client's error.
func (t *Topology) wrapError(operation string, err error) error {
	for _, category := range []error{context.Canceled, event.ErrConfig, event.ErrCorrupt, event.ErrUnavailable} {
		if errors.Is(err, category) {
			return fmt.Errorf("%s: %w", operation, err)
		}
	}

	hint, permanent := connectionHint(err)
	if permanent {
		return fmt.Errorf("%w: %s: %w; %s", event.ErrConfig, operation, err, hint)
	}
	if hint != "" {
		hint = "; " + hint
	}

	_, isAuthErr := errors.AsType[*kadm.AuthError](err)
	kafkaErr, isKafkaErr := errors.AsType[*kerr.Error](err)
	if isAuthErr || (isKafkaErr && !kafkaErr.Retriable) {
		category := event.ErrConfig
		if hint != "" { // the cause that the hint names is not permanent, so a retry can succeed
			category = event.ErrUnavailable
		}

		return fmt.Errorf("%w: %s: Kafka rejects the request: %w%s", category, operation, err, hint)
	}

	brokers, _ := t.client.OptValue(kgo.SeedBrokers).([]string)
	//nolint:errorlint // the cause is text only: an internal timeout must not look like the end of the caller's context
	return fmt.Errorf("%w: %s: no response from the brokers %s (setting CQRSFLOW_KAFKA_BROKERS): %v%s",
		event.ErrUnavailable, operation, strings.Join(brokers, ","), err, hint)
}

// describeAggregateTopics describes the existing topics of all aggregate types. It queries the brokers, because the
// client's cache takes seconds to notice that a topic was recreated.
func (t *Topology) describeAggregateTopics(ctx context.Context) (map[string]observedTopic, error) {
	var names []string
	for _, a := range t.aggregates {
		names = append(names, TopicsOf(t.cfg.Prefix, a).All()...)
	}

	return describe(ctx, t.client, names...)
}

// describe describes the named topics. Topics that do not exist are missing from the result.
func describe(ctx context.Context, client *kgo.Client, names ...string) (map[string]observedTopic, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.AllowAutoTopicCreation = false
	for _, name := range names {
		topic := kmsg.NewMetadataRequestTopic()
		topic.Topic = new(name)
		req.Topics = append(req.Topics, topic)
	}

	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return nil, err
	}

	topics := make(map[string]observedTopic, len(resp.Topics))
	for i := range resp.Topics {
		topic := &resp.Topics[i]
		switch err := kerr.ErrorForCode(topic.ErrorCode); {
		case errors.Is(err, kerr.UnknownTopicOrPartition):
			continue
		case err != nil:
			return nil, fmt.Errorf("topic %s: %w", *topic.Topic, err)
		}

		found := observedTopic{id: topic.TopicID, partitions: int32(len(topic.Partitions))}
		for j, partition := range topic.Partitions {
			if j == 0 || len(partition.Replicas) < found.replicas {
				found.replicas = len(partition.Replicas)
			}
			if j == 0 || len(partition.ISR) < found.inSync {
				found.inSync = len(partition.ISR)
			}
			if partition.Leader < 0 {
				found.leaderless++
			}
		}

		topics[*topic.Topic] = found
	}

	return topics, nil
}

// loadSettings adds the settings of each topic.
func (t *Topology) loadSettings(ctx context.Context, topics map[string]observedTopic) error {
	names := slices.Collect(maps.Keys(topics))
	described, err := kadm.NewClient(t.client).DescribeTopicConfigs(ctx, names...)
	if err != nil {
		return err
	}

	for _, topic := range described {
		if topic.Err != nil {
			return fmt.Errorf("topic %s: %w %s", topic.Name, topic.Err, topic.ErrMessage)
		}

		found := topics[topic.Name]
		found.settings = make(map[string]string, len(topic.Configs))
		for _, config := range topic.Configs {
			found.settings[config.Key] = config.MaybeValue()
		}

		topics[topic.Name] = found
	}

	return nil
}
