package topology

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
)

// optionalSettings are the settings that createTopics leaves out if the brokers reject a new topic. The brokers' errors
// name the rejected setting only in free text, so createTopics cannot identify it, and leaves out one more setting with
// each attempt. The settings that Kafka hosting providers forbid most often come first. The cleanup policy is not
// optional, because some providers do not allow changing it later.
var optionalSettings = []string{
	compactionLagMS, segmentMS, uncleanElection, minISR, timestampType, retentionBytes, retentionMS,
}

// isSettingRejected reports whether err means that the brokers reject a setting or its value.
func isSettingRejected(err error) bool {
	return errors.Is(err, kerr.PolicyViolation) || errors.Is(err, kerr.InvalidConfig)
}

// Values for the parameter dryRun of createTopics.
const (
	checkOnly    = true
	applyChanges = false
)

// createTopics creates the topics of all CreateTopic changes and returns their names. With dryRun, it only checks that
// they can be created. If it has to leave settings out, it deletes them from the changes and sets omittedSettings.
func (t *Topology) createTopics(
	ctx context.Context,
	changes []Change,
	dryRun bool,
) (names []string, omittedSettings bool, err error) {
	var remaining []Change
	for _, change := range changes {
		if change.Action == CreateTopic {
			remaining = append(remaining, change)
			names = append(names, change.Topic)
		}
	}

	var firstRejection error
	for attempt := 0; len(remaining) > 0; attempt++ {
		topicErrs, err := t.createWithinQuota(ctx, remaining, dryRun)
		if err != nil {
			return nil, false, err
		}

		remaining = slices.DeleteFunc(remaining, func(c Change) bool { return topicErrs[c.Topic] == nil })
		for _, change := range remaining {
			topicErr := topicErrs[change.Topic]
			if !isSettingRejected(topicErr) {
				return nil, false, topicErr
			}
			if attempt == len(optionalSettings) {
				return nil, false, firstRejection
			}
			if firstRejection == nil {
				firstRejection = topicErr
			}

			delete(change.Settings, optionalSettings[attempt])
		}
	}

	return names, firstRejection != nil, nil
}

// createWithinQuota returns the errors by topic. If the brokers limit the rate of new partitions (KIP-599), it waits as
// long as they demand, and continues. A dry run does not wait, because the quota is no reason for Apply to fail.
func (t *Topology) createWithinQuota(ctx context.Context, topics []Change, dryRun bool) (map[string]error, error) {
	errs := map[string]error{}
	for {
		results, throttle, err := t.sendCreateTopics(ctx, topics, dryRun)
		if err != nil {
			return nil, err
		}

		var throttled []Change
		for _, change := range topics {
			if err := results[change.Topic]; errors.Is(err, kerr.ThrottlingQuotaExceeded) {
				throttled = append(throttled, change)
			} else {
				errs[change.Topic] = err
			}
		}

		if len(throttled) == 0 || dryRun {
			return errs, nil
		}

		if err := backoff.Sleep(ctx, max(throttle, leaderPollInterval)); err != nil {
			return nil, fmt.Errorf("%w: the brokers' quota for new partitions still delays %d topics: %w",
				event.ErrUnavailable, len(throttled), err)
		}

		topics = throttled
	}
}

// sendCreateTopics sends one request and returns the errors by topic, and the pause that the brokers demand. A topic
// that already exists is not an error.
func (t *Topology) sendCreateTopics(
	ctx context.Context,
	topics []Change,
	dryRun bool,
) (errs map[string]error, throttle time.Duration, err error) {
	if err := kafkaclient.Require(ctx, t.client, kmsg.CreateTopics); err != nil {
		return nil, 0, err
	}

	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis = int32(stallTimeout.Milliseconds())
	req.ValidateOnly = dryRun
	for _, change := range topics {
		topic := kmsg.NewCreateTopicsRequestTopic()
		topic.Topic = change.Topic
		topic.NumPartitions = change.Partitions
		topic.ReplicationFactor = change.Replication
		for _, name := range slices.Sorted(maps.Keys(change.Settings)) {
			config := kmsg.NewCreateTopicsRequestTopicConfig()
			config.Name = name
			config.Value = new(change.Settings[name])
			topic.Configs = append(topic.Configs, config)
		}

		req.Topics = append(req.Topics, topic)
	}

	resp, err := req.RequestWith(ctx, t.client)
	if err != nil {
		return nil, 0, err
	}

	errs = map[string]error{}
	for _, result := range resp.Topics {
		if err := kerr.ErrorForCode(result.ErrorCode); err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			message := ""
			if result.ErrorMessage != nil {
				message = ": " + *result.ErrorMessage
			}

			errs[result.Topic] = fmt.Errorf("topic %s: %w%s", result.Topic, err, message)
		}
	}

	return errs, time.Duration(resp.ThrottleMillis) * time.Millisecond, nil
}

// alterSettings changes the settings of a topic, one at a time. It deletes each rejected setting from the change and
// returns a finding for it.
func (t *Topology) alterSettings(ctx context.Context, change Change) (rejected []Finding, err error) {
	for _, name := range slices.Sorted(maps.Keys(change.Settings)) {
		set := kadm.AlterConfig{Op: kadm.SetConfig, Name: name, Value: new(change.Settings[name])}
		err := t.alterSetting(ctx, change.Topic, set)
		if err == nil {
			continue
		}
		if !isSettingRejected(err) && !errors.Is(err, kerr.TopicAuthorizationFailed) {
			return nil, err
		}

		rejected = append(rejected, t.rejectedSettingFinding(change, name, err))
		delete(change.Settings, name)
	}

	return rejected, nil
}

// alterSetting changes one setting of a topic.
func (t *Topology) alterSetting(ctx context.Context, topic string, change kadm.AlterConfig) error {
	if err := kafkaclient.Require(ctx, t.client, kmsg.IncrementalAlterConfigs); err != nil {
		return err
	}

	responses, err := kadm.NewClient(t.client).AlterTopicConfigs(ctx, []kadm.AlterConfig{change}, topic)
	for _, response := range responses {
		if response.Err != nil {
			return fmt.Errorf("%w %s", response.Err, response.ErrMessage)
		}
	}

	return err
}

// rejectedSettingFinding describes a setting that Kafka did not change.
func (t *Topology) rejectedSettingFinding(change Change, name string, rejection error) Finding {
	want := change.Settings[name]
	got := change.Was[name]
	finding := Finding{Aggregate: change.Aggregate, Topic: change.Topic, Setting: name, Want: want, Got: got}

	kind, like := t.cfg.kindOf(change.Aggregate, change.Topic)
	if wanted := (setting{name, want}); t.cfg.keepsPersonalData(like, kind, wanted, got) {
		finding.Level = Note
		finding.Message = fmt.Sprintf("%s; Kafka rejects the change (%v), so contact the topic's administrator",
			describeKeeping(change.Topic, wanted, got), rejection)
		return finding
	}

	if isHarmless(kind, name, got) {
		finding.Level = Note
		finding.Message = fmt.Sprintf("%s of topic %s stays %s, because Kafka rejects %s; nothing is at risk",
			name, change.Topic, got, want)
		return finding
	}

	finding.Level = Problem
	finding.Message = fmt.Sprintf(
		"%s of topic %s is %s; it must be %s (%s), but Kafka rejects that (%v); contact the topic's administrator",
		name, change.Topic, got, want, settingReasons[name], rejection)
	return finding
}
