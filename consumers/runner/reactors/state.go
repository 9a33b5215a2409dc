package reactors

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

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
	// Problem explains why the topic cannot be written. Other roles cannot find that out themselves, because they may
	// use another Kafka user.
	Problem string `json:"problem,omitempty"`
}

// statePartition is the partition of a dead-letter topic that contains the state records.
const statePartition = 0

// stateKey returns the key of the reactor's state records.
func (r *Reactor) stateKey() string { return r.cfg.Name + "=state" }

// writeState writes the state record of each log in which the group has committed offsets.
func (r *Reactor) writeState(ctx context.Context, state outboundState) error {
	state.Format = format
	value, _ := json.Marshal(state) // a number and a string cannot fail
	var records []*kgo.Record
	for topic, aggregate := range r.topics {
		if len(r.uncommittedStarts[topic]) == 0 {
			partition := topicPartition{topology.TopicsOf(r.cfg.Prefix, aggregate).DeadLetters, statePartition}
			records = append(records, partition.record([]byte(r.stateKey()), value))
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
	key := r.stateKey()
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

// Problem returns the reason why the outbound topic could not be written when a member last checked, or "". The member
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
