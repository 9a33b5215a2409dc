package topology

import (
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
)

// UnknownLogs returns the sorted names of the aggregate types and boundaries that have events under the prefix, but
// that the application does not have. Another release has added them, or this release has dropped them.
func (t *Topology) UnknownLogs(ctx context.Context) ([]string, error) {
	if t.err != nil {
		return nil, t.err
	}

	all, err := kadm.NewClient(t.client).ListTopics(ctx)
	if err != nil {
		return nil, t.wrapError("list the topics", err)
	}

	var unknown []string
	for topic := range all {
		name, ok := logOfEvents(t.cfg.Prefix, topic)
		if !ok || slices.Contains(t.aggregates, name) {
			continue
		}

		// Another application may have a topic whose name ends in ".events". It is a log only if one of a log's other
		// topics exists, too.
		topics := TopicsOf(t.cfg.Prefix, name)
		if !slices.ContainsFunc([]string{topics.Outcomes, topics.Snapshots, topics.DeadLetters}, all.Has) {
			continue
		}

		written, err := t.wasWritten(ctx, topic)
		if err != nil {
			return nil, t.wrapError("list the offsets of "+topic, err)
		}
		if written {
			unknown = append(unknown, name)
		}
	}

	slices.Sort(unknown)
	return unknown, nil
}

// logOfEvents returns the name of the log that an events topic belongs to. ok is false if the topic is not an events
// topic under the prefix. Names of logs contain no dots, so "shop.eu.order.events" belongs to the prefix "shop.eu", and
// not to "shop".
func logOfEvents(prefix, topic string) (name string, ok bool) {
	name = strings.TrimSuffix(strings.TrimPrefix(topic, prefix+"."), ".events")
	return name, topic == TopicsOf(prefix, name).Events && !strings.Contains(name, ".")
}
