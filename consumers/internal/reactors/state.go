package reactors

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/topology"
)

// reactorState is the value of a reactor's state record (FORMAT.md). There is one such record for
// each log that the reactor reads.
//
// Kafka deletes the offsets of a group that has had no members for a week, but it keeps this record. So the record
// distinguishes a new reactor from one that has lost its offsets, and must neither repeat nor skip events.
type reactorState struct {
	Format int `json:"format"`
	// Topic is the name of the outbound topic in Kafka. It is empty for a reactor that sends commands.
	Topic string `json:"topic,omitempty"`
}

const (
	// statePartition is the partition of a dead-letter topic that contains the state records.
	statePartition = 0
	// stateSuffix follows the reactor's name in the key of its state records.
	stateSuffix = "=state"
)

// stateRecord returns a record which shows that a reactor has read a log, so that Config.BeginAt no longer applies.
// outboundTopic is empty for a reactor that sends commands.
func stateRecord(prefix, name, outboundTopic, log string) *kgo.Record {
	value, _ := json.Marshal(reactorState{Format: format, Topic: outboundTopic}) // a number and a string cannot fail
	partition := topicPartition{topology.TopicsOf(prefix, log).DeadLetters, statePartition}
	return partition.record([]byte(name+stateSuffix), value)
}

// writeStates writes the state records that are missing or outdated, except for logs that still depend on
// Config.BeginAt. stored contains the current records, by events topic.
func (r *Reactor) writeStates(ctx context.Context, stored map[string]reactorState) error {
	var records []*kgo.Record
	for topic, log := range r.topics {
		current, exists := stored[topic]
		isCurrent := exists && current.Topic == r.Topic()
		if !isCurrent && len(r.uncommittedStarts[topic]) == 0 {
			records = append(records, stateRecord(r.cfg.Prefix, r.cfg.Name, r.Topic(), log))
		}
	}

	if err := r.write(ctx, records); err != nil {
		return fmt.Errorf("write the state record: %w", err)
	}

	return nil
}

// warnIfTopicChanged logs a warning if the outbound topic has published to another Kafka topic before.
func (r *Reactor) warnIfTopicChanged(states map[string]reactorState) {
	for _, stored := range states {
		if stored.Topic != "" && stored.Topic != r.Topic() {
			r.cfg.Logger.Warn("the outbound topic continues in another Kafka topic, which lacks the earlier records; "+
				"to publish all events again, use `cqrsflow consumer seek`", "former", stored.Topic, "topic", r.Topic())
			return
		}
	}
}

// hasLostPosition reports whether the reactor lacks committed offsets in a log that it has read before. The reactor
// need not be running. Errors wrap event.ErrUnavailable.
func (r *Reactor) hasLostPosition(ctx context.Context) (bool, error) {
	states, err := r.readStates(ctx)
	if err != nil || len(states) == 0 {
		return false, err
	}

	committed, err := r.fetchOffsets(ctx)
	if err != nil {
		return false, err
	}

	starts, _, err := r.listBounds(ctx, slices.Collect(maps.Keys(states)))
	if err != nil {
		return false, fmt.Errorf("%w: %s: offsets of its topics: %w", event.ErrUnavailable, r, err)
	}

	lost := false
	starts.Each(func(start kadm.ListedOffset) { lost = lost || !hasOffset(committed, start.Topic, start.Partition) })
	return lost, nil
}

// readStates returns the reactor's state records by events topic.
func (r *Reactor) readStates(ctx context.Context) (map[string]reactorState, error) {
	states := map[string]reactorState{}
	for topic, log := range r.topics {
		byName, err := readLogStates(ctx, r.cfg, log)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", r, err)
		}

		if own, exists := byName[r.cfg.Name]; exists {
			states[topic] = own
		}
	}

	return states, nil
}

// readLogStates returns the state records of all reactors that have read a log, by name. Only the fields Prefix and
// Admin of cfg are used.
func readLogStates(ctx context.Context, cfg Config, log string) (map[string]reactorState, error) {
	topic := topology.TopicsOf(cfg.Prefix, log).DeadLetters
	ends, err := kafkaclient.Complete(kadm.NewClient(cfg.Admin).ListCommittedOffsets(ctx, topic))
	if err != nil {
		return nil, fmt.Errorf("%w: read the states of reactors: %w", event.ErrUnavailable, err)
	}

	states := map[string]reactorState{}
	end, _ := ends.Lookup(topic, statePartition)
	span := partitionlog.Span{Topic: topic, Partition: statePartition, To: end.Offset}
	err = partitionlog.Read(ctx, cfg.Admin, span, nil, func(rec *kgo.Record) error {
		// The key of an operator's request ends with a stream's ID, which can end like the key of a state record.
		name, isState := strings.CutSuffix(string(rec.Key), stateSuffix)
		if !isState || consumerinfo.CheckName(name) != nil {
			return nil
		}

		var stored reactorState
		_ = json.Unmarshal(rec.Value, &stored) // even an unreadable record shows that the reactor has run
		states[name] = stored
		if rec.Value == nil {
			delete(states, name)
		}

		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("read the states of reactors: %w", err)
	}

	return states, nil
}

// Removed returns the reactors and outbound topics that have run in a system, but whose names are not among the known
// ones. They only serve operators, and must not be run. shared needs Prefix, Client, Admin, Aggregates and Logger.
func Removed(ctx context.Context, shared Config, known []string) ([]*Reactor, error) {
	configs := map[string]Config{}
	for log := range shared.Aggregates {
		states, err := readLogStates(ctx, shared, log)
		if err != nil {
			return nil, err
		}

		for name, stored := range states {
			if slices.Contains(known, name) {
				continue
			}

			if _, exists := configs[name]; !exists {
				configs[name] = removedConfig(shared, name, stored)
			}

			configs[name].Wants[log] = nil
		}
	}

	var removed []*Reactor
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		created, err := New(configs[name])
		if err != nil {
			return nil, err
		}

		removed = append(removed, created)
	}

	return removed, nil
}

// removedConfig returns the configuration of a removed reactor, without the logs that it has read.
func removedConfig(cfg Config, name string, stored reactorState) Config {
	cfg.Name = name
	cfg.Wants = map[string][]string{}
	if stored.Topic != "" {
		cfg.Outbound = &Outbound{Topic: stored.Topic}
		return cfg
	}

	cfg.Targets = slices.Sorted(maps.Keys(cfg.Aggregates))
	cfg.React = func(*event.Recorded) ([]Command, error) { return nil, nil } // never called
	return cfg
}
