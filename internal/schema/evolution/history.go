package evolution

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/topology"
)

// writeTimeout limits how long the brokers may take to acknowledge a release.
const writeTimeout = 30 * time.Second

// History is the recorded schemas of one system. It is safe for concurrent use.
type History struct {
	// Client must have no consumer group and no transactional ID, because its options are reused for readers.
	Client *kgo.Client
	// Prefix is the prefix of the system's topics.
	Prefix string
	// Writing reports whether another process may be appending events. If Writing is nil, no such process is assumed.
	Writing func(context.Context) (bool, error)
}

// releases returns the recorded releases by key. There are none if the topic does not exist.
func (h History) releases(ctx context.Context) (map[string]*release, error) {
	releases := map[string]*release{}
	err := h.readTopic(ctx, topology.SchemasTopic(h.Prefix), func(r *kgo.Record) error {
		if r.Value == nil { // an operator has deleted the release
			delete(releases, string(r.Key))
			return nil
		}

		var recorded release
		if err := json.Unmarshal(r.Value, &recorded); err != nil {
			return fmt.Errorf("%w: the record %s at offset %d is not a release: %w",
				event.ErrCorrupt, r.Key, r.Offset, err)
		}

		if recorded.Format > releaseFormat {
			return fmt.Errorf("%w: the record %s has format %d, but this version of cqrsflow reads only up to %d",
				event.ErrConfig, r.Key, recorded.Format, releaseFormat)
		}

		releases[string(r.Key)] = &recorded
		return nil
	})
	return releases, err
}

// write stores releases, and replaces those with the same key.
func (h History) write(ctx context.Context, releases map[string]*release) error {
	topic := topology.SchemasTopic(h.Prefix)
	var records []*kgo.Record
	for key, r := range releases {
		value, err := json.Marshal(r)
		if err != nil {
			return fmt.Errorf("encode the schemas of %s: %w", r.Aggregate, err)
		}

		records = append(records, &kgo.Record{Topic: topic, Key: []byte(key), Value: value})
	}

	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	err := h.Client.ProduceSync(ctx, records...).FirstErr()
	switch {
	case err == nil:
		return nil
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return fmt.Errorf("%w: this user may not write to %s; `cqrsflow doctor` prints the ACL", event.ErrConfig, topic)
	default:
		return fmt.Errorf("%w: record the schemas in %s: %w", event.ErrUnavailable, topic, err)
	}
}

// errFound ends a search of the log.
var errFound = errors.New("found")

// findEvent returns a description of an event of the aggregate type for which isWanted returns true. If there is no
// such event, it reads the whole events topic and returns "".
func (h History) findEvent(
	ctx context.Context,
	typ *aggregates.Type,
	isWanted func(eventType string) bool,
) (string, error) {
	var (
		names    record.Names
		envelope event.Envelope
		found    string
	)
	err := h.readTopic(ctx, topology.TopicsOf(h.Prefix, typ.Log()).Events, func(r *kgo.Record) error {
		isEvent := record.ParseEvent(r, typ.Log(), &names, &envelope) == nil
		if !isEvent || envelope.Aggregate != typ.Name || !isWanted(envelope.Type) {
			return nil
		}

		found = fmt.Sprintf("%s at %s/%d@%d", envelope.Type, r.Topic, r.Partition, r.Offset)
		return errFound
	})
	if errors.Is(err, errFound) {
		return found, nil
	}

	return "", err
}

// findCommand is like findEvent, but searches the commands that Kafka still retains. Commands that were decided count,
// too, because `cqrsflow compare` decides them again.
func (h History) findCommand(ctx context.Context, typ *aggregates.Type, wanted map[string]bool) (string, error) {
	var (
		names record.Names
		found string
	)
	err := h.readTopic(ctx, topology.TopicsOf(h.Prefix, typ.Log()).Commands, func(r *kgo.Record) error {
		command, _, _ := record.ParseCommand(r, typ.Log(), typ.Boundary != "", &names) // only the type is needed
		if !wanted[command.Type] {
			return nil
		}

		found = fmt.Sprintf("%s at %s/%d@%d", command.Type, r.Topic, r.Partition, r.Offset)
		return errFound
	})
	if errors.Is(err, errFound) {
		return found, nil
	}

	return "", err
}

// readTopic calls visit with the committed records of all partitions of a topic. A missing topic has no records.
func (h History) readTopic(ctx context.Context, topic string, visit func(*kgo.Record) error) error {
	exists, err := topology.Exists(ctx, h.Client, topic)
	if err != nil {
		return fmt.Errorf("%w: look for the topic %s: %w", event.ErrUnavailable, topic, err)
	}
	if !exists {
		return nil
	}

	ends, err := kadm.NewClient(h.Client).ListCommittedOffsets(ctx, topic)
	if err != nil {
		return fmt.Errorf("%w: list the offsets of %s: %w", event.ErrUnavailable, topic, err)
	}

	if err := ends.Error(); err != nil {
		return fmt.Errorf("%w: list the offsets of %s: %w", event.ErrUnavailable, topic, err)
	}

	for partition, end := range ends[topic] {
		span := partitionlog.Span{Topic: topic, Partition: partition, To: end.Offset}
		if err := partitionlog.Read(ctx, h.Client.Opts(), span, nil, visit); err != nil {
			return fmt.Errorf("read %s: %w", topic, err)
		}
	}

	return nil
}
