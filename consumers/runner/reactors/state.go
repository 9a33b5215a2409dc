package reactors

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/topology"
)

// outboundState is the value of an outbound topic's state record (docs/format/parked.md). There is one such record for
// each log that the outbound topic reads.
//
// Kafka deletes the offsets of a group that has had no members for a week, but it keeps this record. So the record
// distinguishes a new outbound topic from one that has lost its offsets, and must not publish everything again.
type outboundState struct {
	Format int `json:"format"`
	// Topic is the name of the Kafka topic. It is empty in a record that a restore has written.
	Topic string `json:"topic,omitempty"`
	// Problem explains why nothing can be published. Other roles cannot find that out themselves, because they may use
	// another Kafka user.
	Problem string `json:"problem,omitempty"`
}

// statePartition is the partition of a dead-letter topic that contains the state records.
const statePartition = 0

// stateKey returns the key of an outbound topic's state records.
func stateKey(name string) string { return name + "=state" }

// record returns the state record of an outbound topic for a log.
func (s outboundState) record(prefix, name, log string) *kgo.Record {
	s.Format = format
	value, _ := json.Marshal(s) // a number and strings cannot fail
	partition := topicPartition{topology.TopicsOf(prefix, log).DeadLetters, statePartition}
	return partition.record([]byte(stateKey(name)), value)
}

// StateRecord returns a record which shows that an outbound topic has read a log, so that Config.First no longer
// applies. A restore writes it, because the offsets that the restore commits can expire.
func StateRecord(prefix, name, log string) *kgo.Record {
	return outboundState{}.record(prefix, name, log)
}

// writeState writes the state record of each log, except for logs that still depend on Config.First.
func (r *Reactor) writeState(ctx context.Context, state outboundState) error {
	state.Topic = r.Topic()
	var records []*kgo.Record
	for topic, log := range r.topics {
		needsFirst := len(r.uncommittedStarts[topic]) > 0 && r.cfg.From == reactor.Unspecified
		if !needsFirst {
			records = append(records, state.record(r.cfg.Prefix, r.cfg.Name, log))
		}
	}

	client, err := r.newWriter()
	if err != nil {
		return err
	}
	defer client.Close()

	// Once a record has been sent, only closing the client ends the wait for its result.
	ctx, cancel := context.WithTimeout(ctx, transactionTimeout)
	defer cancel()
	var results kgo.FirstErrPromise
	for _, rec := range records {
		client.Produce(ctx, rec, results.Promise())
	}

	err = client.Flush(ctx)
	if err == nil {
		err = results.Err()
	}
	if err != nil {
		return fmt.Errorf("%w: %s: write its state: %w", event.ErrUnavailable, r, err)
	}

	return nil
}

// warnIfTopicChanged logs a warning if the outbound topic has published to another Kafka topic before.
func (r *Reactor) warnIfTopicChanged(states map[string]outboundState) {
	for _, state := range states {
		if state.Topic != "" && state.Topic != r.Topic() {
			r.cfg.Logger.Warn("the outbound topic continues in another Kafka topic, which lacks the earlier records; "+
				"to publish all events again, change its Name, too", "former", state.Topic, "topic", r.Topic())
			return
		}
	}
}

// reportLostPosition writes the problem to the state records, unless they already contain it.
func (r *Reactor) reportLostPosition(ctx context.Context, states map[string]outboundState, problem error) {
	for _, state := range states {
		if state.Problem == problem.Error() {
			return
		}
	}

	if err := r.writeState(ctx, outboundState{Problem: problem.Error()}); err != nil {
		r.cfg.Logger.Warn("cannot report the lost position to the other roles", "error", err)
	}
}

// HasLostPosition reports whether an outbound topic lacks committed offsets in a log that it has read before. The
// outbound topic need not be running. Errors wrap event.ErrUnavailable.
func (r *Reactor) HasLostPosition(ctx context.Context, adm *kadm.Client) (bool, error) {
	states, err := r.readStates(ctx, adm)
	if err != nil || len(states) == 0 {
		return false, err
	}

	committed, err := r.fetchOffsets(ctx, adm)
	if err != nil {
		return false, err
	}

	starts, _, err := listBounds(ctx, adm, slices.Collect(maps.Keys(states)))
	if err != nil {
		return false, fmt.Errorf("%w: %s: offsets of its topics: %w", event.ErrUnavailable, r, err)
	}

	lost := false
	starts.Each(func(start kadm.ListedOffset) { lost = lost || !hasOffset(committed, start.Topic, start.Partition) })
	return lost, nil
}

// readStates returns the reactor's state records by events topic. Only outbound topics have such records.
func (r *Reactor) readStates(ctx context.Context, adm *kadm.Client) (map[string]outboundState, error) {
	if r.cfg.Outbound == nil {
		return nil, nil
	}

	ends, err := adm.ListCommittedOffsets(ctx, r.deadLetterTopics()...)
	if err == nil {
		err = ends.Error()
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %s: read its state: %w", event.ErrUnavailable, r, err)
	}

	states := map[string]outboundState{}
	key := stateKey(r.cfg.Name)
	for eventsTopic, aggregate := range r.topics {
		topic := topology.TopicsOf(r.cfg.Prefix, aggregate).DeadLetters
		end, _ := ends.Lookup(topic, statePartition)
		span := partitionlog.Span{Topic: topic, Partition: statePartition, To: end.Offset}
		err := partitionlog.Read(ctx, r.cfg.Client, span, nil, func(rec *kgo.Record) error {
			if string(rec.Key) == key {
				var state outboundState
				_ = json.Unmarshal(rec.Value, &state) // even an unreadable record shows that the reactor has run
				states[eventsTopic] = state
			}

			return nil
		})
		if err != nil {
			return nil, fmt.Errorf("%s: read its state: %w", r, err)
		}
	}

	return states, nil
}

// Problem returns the reason why the outbound topic could not publish when a member last checked, or "". The member
// may run in another process. Errors wrap event.ErrUnavailable.
func (r *Reactor) Problem(ctx context.Context, adm *kadm.Client) (string, error) {
	states, err := r.readStates(ctx, adm)
	for _, state := range states {
		if state.Problem != "" {
			return state.Problem, nil
		}
	}

	return "", err
}
