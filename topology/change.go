package topology

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// dispensable are the settings that a new topic does without if it is refused, one more at each attempt, those first
// that providers forbid most. Their errors name the setting only in prose. The cleanup policy is not among them,
// because some let nobody change it later.
var dispensable = []string{uncleanElect, minISR, timestampType, retentionBytes, retentionMS}

// forbidden reports whether the brokers refuse a setting or its value.
func forbidden(err error) bool {
	return errors.Is(err, kerr.PolicyViolation) || errors.Is(err, kerr.InvalidConfig)
}

// create creates the topics among the changes, or with dry only asks whether it could, and returns their names. If it
// has to leave settings out, it deletes them from the changes, and reports that.
func (t *Topology) create(ctx context.Context, changes []Change, dry bool) (names []string, reduced bool, err error) {
	left := slices.DeleteFunc(slices.Clone(changes), func(c Change) bool { return c.Action != CreateTopic })
	for _, c := range left {
		names = append(names, c.Topic)
	}

	var first error
	for attempt := 0; len(left) > 0; attempt++ {
		errs, err := t.createOnce(ctx, left, dry)
		if err != nil {
			return nil, false, err
		}

		left = slices.DeleteFunc(left, func(c Change) bool { return errs[c.Topic] == nil })
		for _, c := range left {
			switch err := errs[c.Topic]; {
			case !forbidden(err):
				return nil, false, err
			case attempt == len(dispensable):
				return nil, false, first
			case first == nil:
				first = err
			}

			delete(c.Settings, dispensable[attempt])
		}
	}

	return names, first != nil, nil
}

// createOnce sends one request, and returns the errors by topic. That a topic exists is none.
func (t *Topology) createOnce(ctx context.Context, topics []Change, dry bool) (map[string]error, error) {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis = int32(stallTimeout.Milliseconds())
	req.ValidateOnly = dry
	for _, c := range topics {
		topic := kmsg.NewCreateTopicsRequestTopic()
		topic.Topic = c.Topic
		topic.NumPartitions = c.Partitions
		topic.ReplicationFactor = c.Replication
		for _, name := range slices.Sorted(maps.Keys(c.Settings)) {
			s := kmsg.NewCreateTopicsRequestTopicConfig()
			s.Name = name
			s.Value = kmsg.StringPtr(c.Settings[name])
			topic.Configs = append(topic.Configs, s)
		}

		req.Topics = append(req.Topics, topic)
	}

	resp, err := req.RequestWith(ctx, t.client)
	if err != nil {
		return nil, err
	}

	errs := map[string]error{}
	for _, r := range resp.Topics {
		if err := kerr.ErrorForCode(r.ErrorCode); err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			message := ""
			if r.ErrorMessage != nil {
				message = ": " + *r.ErrorMessage
			}

			errs[r.Topic] = fmt.Errorf("topic %s: %w%s", r.Topic, err, message)
		}
	}

	return errs, nil
}

// set changes the settings of a topic, one by one. It deletes those from the change that are refused, and returns a
// finding for each.
func (t *Topology) set(ctx context.Context, c Change) (refused []Finding, err error) {
	for _, name := range slices.Sorted(maps.Keys(c.Settings)) {
		want, got := c.Settings[name], c.Was[name]
		responses, err := kadm.NewClient(t.client).AlterTopicConfigs(ctx, []kadm.AlterConfig{
			{Op: kadm.SetConfig, Name: name, Value: &want},
		}, c.Topic)
		for _, r := range responses {
			if r.Err != nil {
				err = fmt.Errorf("%w %s", r.Err, r.ErrMessage)
			}
		}

		if err == nil {
			continue
		}
		if !forbidden(err) && !errors.Is(err, kerr.TopicAuthorizationFailed) {
			return nil, err
		}

		delete(c.Settings, name)
		f := Finding{
			Level:     Note,
			Aggregate: c.Aggregate,
			Topic:     c.Topic,
			Setting:   name,
			Want:      want,
			Got:       got,
			Message: fmt.Sprintf("%s of topic %s stays %s, because Kafka refuses %s; nothing is at risk",
				name, c.Topic, got, want),
		}
		if !harmless(kind(slices.Index(TopicsOf(t.cfg.Prefix, c.Aggregate).All(), c.Topic)), name, got) {
			f.Level = Problem
			f.Message = fmt.Sprintf(
				"%s of topic %s is %s; it must be %s (%s), but Kafka refuses that (%v); ask who manages the topic",
				name, c.Topic, got, want, why[name], err)
		}

		refused = append(refused, f)
	}

	return refused, nil
}
