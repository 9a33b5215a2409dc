package topology

import (
	"context"
	"encoding/base64"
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
)

// observed describes what exists on Kafka. The pure functions (check, plan, verify) work on it.
type observed struct {
	// produce is the latest version of the Produce request that the brokers know.
	produce int16
	topics  map[string]observedTopic
	// recorded has what was recorded for each aggregate type; nil if nothing was.
	recorded map[string]*recorded
	// layouts are those of the program.
	layouts map[string]Layout
}

type observedTopic struct {
	id         [16]byte
	partitions int32
	// replicas and insync are the lowest numbers of any partition.
	replicas, insync int
	// leaderless is the number of partitions without a leader.
	leaderless int
	// settings are nil unless observe was asked for them.
	settings map[string]string
}

// reachTimeout limits the wait for the first answer. Later requests are limited by the client's own retry timeout.
const reachTimeout = 10 * time.Second

func (t *Topology) observe(ctx context.Context, settings bool) (*observed, error) {
	if t.err != nil {
		return nil, t.err
	}

	if err := t.reach(ctx); err != nil {
		return nil, err
	}

	o := &observed{recorded: map[string]*recorded{}, layouts: t.cfg.Layouts}
	var err error
	if o.produce, err = t.produceVersion(ctx); err != nil {
		return nil, t.wrap("get the brokers' features", err)
	}

	if o.topics, err = t.topics(ctx); err != nil {
		return nil, t.wrap("list topics", err)
	}

	if settings {
		if err := t.settings(ctx, o.topics); err != nil {
			return nil, t.wrap("describe topics", err)
		}
	}

	if err := t.read(ctx, o); err != nil {
		return nil, t.wrap("read the recorded topology", err)
	}

	return o, nil
}

// reach checks quickly whether any broker answers.
func (t *Topology) reach(ctx context.Context) error {
	short, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	if err := t.client.Ping(short); err != nil {
		if errors.Is(ctx.Err(), context.Canceled) {
			err = ctx.Err()
		}

		return t.wrap("reach Kafka", err)
	}

	return nil
}

// wrap adds the category of a client's error.
func (t *Topology) wrap(what string, err error) error {
	for _, is := range []error{context.Canceled, event.ErrConfig, event.ErrCorrupt, event.ErrUnavailable} {
		if errors.Is(err, is) {
			return fmt.Errorf("%s: %w", what, err)
		}
	}

	var auth *kadm.AuthError
	var code *kerr.Error
	hint, final := advice(err)
	if final {
		return fmt.Errorf("%w: %s: %w; %s", event.ErrConfig, what, err, hint)
	}
	if hint != "" {
		hint = "; " + hint
	}

	if errors.As(err, &auth) || errors.As(err, &code) && !code.Retriable {
		category := event.ErrConfig
		if hint != "" { // what the hint is about can change while we wait
			category = event.ErrUnavailable
		}

		return fmt.Errorf("%w: %s: Kafka refuses: %w%s", category, what, err, hint)
	}

	brokers, _ := t.client.OptValue(kgo.SeedBrokers).([]string)
	//nolint:errorlint // the cause is text only: a timeout of ours must not look like the end of the caller's context
	return fmt.Errorf("%w: %s: no answer from the brokers %s (setting CQRSFLOW_KAFKA_BROKERS): %v%s",
		event.ErrUnavailable, what, strings.Join(brokers, ","), err, hint)
}

// produceVersion returns the latest version of Produce that a broker knows.
func (t *Topology) produceVersion(ctx context.Context) (int16, error) {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName = "cqrsflow"
	req.ClientSoftwareVersion = "1"
	resp, err := req.RequestWith(ctx, t.client)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return 0, err
	}

	for _, k := range resp.ApiKeys {
		if k.ApiKey == kmsg.Produce.Int16() {
			return k.MaxVersion, nil
		}
	}

	return 0, nil
}

// topics describes the topics that exist. It queries the brokers, because the client's cache takes seconds to notice
// that a topic was recreated.
func (t *Topology) topics(ctx context.Context) (map[string]observedTopic, error) {
	var names []string
	for _, a := range t.aggregates {
		names = append(names, TopicsOf(t.cfg.Prefix, a).All()...)
	}

	return t.describe(ctx, names)
}

// describe describes those of the named topics that exist.
func (t *Topology) describe(ctx context.Context, names []string) (map[string]observedTopic, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.AllowAutoTopicCreation = false
	for _, name := range names {
		topic := kmsg.NewMetadataRequestTopic()
		topic.Topic = kmsg.StringPtr(name)
		req.Topics = append(req.Topics, topic)
	}

	resp, err := req.RequestWith(ctx, t.client)
	if err != nil {
		return nil, err
	}

	out := make(map[string]observedTopic, len(resp.Topics))
	for i := range resp.Topics {
		rt := &resp.Topics[i]
		switch err := kerr.ErrorForCode(rt.ErrorCode); {
		case errors.Is(err, kerr.UnknownTopicOrPartition):
			continue
		case err != nil:
			return nil, fmt.Errorf("topic %s: %w", *rt.Topic, err)
		}

		found := observedTopic{id: rt.TopicID, partitions: int32(len(rt.Partitions))}
		for j, p := range rt.Partitions {
			if j == 0 || len(p.Replicas) < found.replicas {
				found.replicas = len(p.Replicas)
			}
			if j == 0 || len(p.ISR) < found.insync {
				found.insync = len(p.ISR)
			}
			if p.Leader < 0 {
				found.leaderless++
			}
		}

		out[*rt.Topic] = found
	}

	return out, nil
}

// settings adds the settings of each topic.
func (t *Topology) settings(ctx context.Context, topics map[string]observedTopic) error {
	names := slices.Collect(maps.Keys(topics))
	described, err := kadm.NewClient(t.client).DescribeTopicConfigs(ctx, names...)
	if err != nil {
		return err
	}

	for _, d := range described {
		if d.Err != nil {
			return fmt.Errorf("topic %s: %w %s", d.Name, d.Err, d.ErrMessage)
		}

		found := topics[d.Name]
		found.settings = make(map[string]string, len(d.Configs))
		for _, c := range d.Configs {
			found.settings[c.Key] = c.MaybeValue()
		}

		topics[d.Name] = found
	}

	return nil
}

// idText formats a topic ID as Kafka's own tools do.
func idText(id [16]byte) string { return base64.RawURLEncoding.EncodeToString(id[:]) }
