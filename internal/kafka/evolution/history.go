package evolution

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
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

// Record is a record of the history. FORMAT.md describes both fields.
type Record struct {
	Key   string
	Value []byte
}

// Equal reports whether two records have the same key and the same value.
func (r Record) Equal(other Record) bool {
	return r.Key == other.Key && bytes.Equal(r.Value, other.Value)
}

// contents is what the history has recorded.
type contents struct {
	// releases are by key.
	releases map[string]*release
	// inventories are in the order in which they were first used.
	inventories []*inventory
	// handlerSets are by key.
	handlerSets map[string]*handlerSet
}

func newContents() contents {
	return contents{releases: map[string]*release{}, handlerSets: map[string]*handlerSet{}}
}

// read returns the contents of the history, which is empty if the topic does not exist.
func (h History) read(ctx context.Context) (contents, error) {
	recorded := newContents()
	err := h.readTopic(ctx, topology.SchemasTopic(h.Prefix), func(r *kgo.Record) error {
		return recorded.add(Record{Key: string(r.Key), Value: r.Value})
	})
	return recorded, err
}

// PersonalStores returns the sorted names of the subscribers that store personal data in any recorded release. Errors
// wrap event.ErrUnavailable or event.ErrCorrupt.
func (h History) PersonalStores(ctx context.Context) ([]string, error) {
	recorded, err := h.read(ctx)
	if err != nil {
		return nil, err
	}

	return slices.Compact(slices.Sorted(slices.Values(union(recorded.inventories).PersonalStores))), nil
}

// add applies a record of the topic.
func (c *contents) add(r Record) error {
	key := r.Key
	hasKey := func(v *inventory) bool { return v.key() == key }
	if r.Value == nil { // an operator has deleted the record
		delete(c.releases, key)
		delete(c.handlerSets, key)
		c.inventories = slices.DeleteFunc(c.inventories, hasKey)
		return nil
	}

	var value struct {
		release
		Logs           map[string]string   `json:"logs"`
		Consumers      map[string][]string `json:"consumers"`
		PersonalStores []string            `json:"personalStores"`
		Handlers       map[string][]string `json:"handlers"`
	}
	if err := json.Unmarshal(r.Value, &value); err != nil {
		return fmt.Errorf("%w: the record %s is not a release: %w", event.ErrCorrupt, key, err)
	}

	switch {
	case value.Format > releaseFormat:
		return fmt.Errorf("%w: the record %s has format %d, but this version of cqrsflow reads only up to %d",
			event.ErrConfig, key, value.Format, releaseFormat)
	case strings.HasPrefix(key, handlersPrefix):
		c.handlerSets[key] = &handlerSet{Handlers: value.Handlers}
	case !strings.HasPrefix(key, inventoryPrefix):
		c.releases[key] = &value.release
	case !slices.ContainsFunc(c.inventories, hasKey): // processes that start together each write the inventory
		c.inventories = append(c.inventories, &inventory{
			Logs:           value.Logs,
			Consumers:      value.Consumers,
			PersonalStores: value.PersonalStores,
		})
	}

	return nil
}

// write stores records, and replaces those with the same key. A nil value deletes its key.
func (h History) write(ctx context.Context, values map[string]any) error {
	topic := topology.SchemasTopic(h.Prefix)
	var records []*kgo.Record
	for key, changed := range values {
		if changed == nil {
			records = append(records, &kgo.Record{Topic: topic, Key: []byte(key)})
			continue
		}

		value, err := json.Marshal(changed)
		if err != nil {
			return fmt.Errorf("encode the record %s: %w", key, err)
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
	log, aggregate string,
	isWanted func(eventType string) bool,
) (string, error) {
	var (
		names    record.Names
		envelope event.Envelope
		found    string
	)
	err := h.readTopic(ctx, topology.TopicsOf(h.Prefix, log).Events, func(r *kgo.Record) error {
		isEvent := record.ParseEvent(r, log, &names, &envelope) == nil
		if !isEvent || envelope.Aggregate != aggregate || !isWanted(envelope.Type) {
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

	ends, err := kafkaclient.Complete(kadm.NewClient(h.Client).ListCommittedOffsets(ctx, topic))
	if err != nil {
		return fmt.Errorf("%w: list the offsets of %s: %w", event.ErrUnavailable, topic, err)
	}

	for partition, end := range ends[topic] {
		span := partitionlog.Span{Topic: topic, Partition: partition, To: end.Offset}
		if err := partitionlog.Read(ctx, h.Client, span, nil, visit); err != nil {
			return fmt.Errorf("read %s: %w", topic, err)
		}
	}

	return nil
}
