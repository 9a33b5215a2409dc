// Package consumerstate stores the pauses and the problems of consumers, and the progress of followed local stores, in
// a Kafka topic. So all processes see them, including those without PostgreSQL (FORMAT.md).
package consumerstate

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/topology"
)

// problem is the reason why a consumer cannot continue, as a process has seen it at a time.
type problem struct {
	Reason string    `json:"reason"`
	Seen   time.Time `json:"seen"`
}

// ProblemLifetime is how long a reported problem lasts, because its process may end without clearing it.
const ProblemLifetime = time.Minute

// The key of a record is one of these prefixes, followed by the consumer's name.
const (
	pausePrefix   = "pause/"
	problemPrefix = "problem/"
)

// RebuildOf returns the name under which the problem of a consumer's rebuild is reported. It differs from the
// consumer's name, because the processes of two releases can have different problems at the same time.
func RebuildOf(consumer string) string { return consumer + "/rebuild" }

// requestTimeout limits each read and write.
const requestTimeout = 10 * time.Second

// State is the content of the topic at some time. It must not be modified.
type State struct {
	// Pauses contains the paused consumers, by name.
	Pauses map[string]operator.Pause
	// Database is the zero value if no process has recorded a database.
	Database Database
	// IsProbed is true while a starting process asks whether that database is still in use.
	IsProbed bool
	// SnapshotRequest changes with each call of Topic.RequestSnapshots.
	SnapshotRequest string
	// Keys has the fingerprints of all signing keys that the system has had, and Name has its name.
	Keys, Name Owner
	// Unplaced contains the subscribers that had no offsets in Kafka when PostgreSQL was lost, with that time.
	Unplaced map[string]time.Time
	problems map[string]problem
	stores   map[string]storesReport // by the name of the process
	// next is the offset up to which the topic has been read.
	next int64
}

// IsLaterThan reports whether the state includes more records than another state.
func (s *State) IsLaterThan(other *State) bool { return s.next > other.next }

// Problem returns the current problem of a consumer, or "".
func (s *State) Problem(consumer string) string {
	reported := s.problems[consumer]
	if time.Since(reported.Seen) > ProblemLifetime {
		return ""
	}

	return reported.Reason
}

// apply changes the state according to a record. A pause whose value cannot be decoded still pauses its consumer.
func (s *State) apply(record *kgo.Record) error {
	if name, isPause := strings.CutPrefix(string(record.Key), pausePrefix); isPause {
		set(s.Pauses, name, record.Value)
	}
	if name, isProblem := strings.CutPrefix(string(record.Key), problemPrefix); isProblem {
		set(s.problems, name, record.Value)
	}
	if name, isReport := strings.CutPrefix(string(record.Key), storesPrefix); isReport {
		set(s.stores, name, record.Value)
	}
	if name, isUnplaced := strings.CutPrefix(string(record.Key), unplacedPrefix); isUnplaced {
		set(s.Unplaced, name, record.Value)
	}
	if strings.HasPrefix(string(record.Key), keysPrefix) {
		s.Keys = s.Keys.after(record.Value)
	}
	if strings.HasPrefix(string(record.Key), namePrefix) {
		s.Name = s.Name.after(record.Value)
	}
	if string(record.Key) == probeKey {
		s.IsProbed = record.Value != nil
	}
	if string(record.Key) == snapshotsKey {
		s.SnapshotRequest = string(record.Value)
	}
	if string(record.Key) == databaseKey {
		s.Database = Database{}
		_ = json.Unmarshal(record.Value, &s.Database) // The next check replaces a value that cannot be decoded.
	}

	return nil
}

func set[T any](entries map[string]T, name string, value []byte) {
	if value == nil {
		delete(entries, name)
		return
	}

	var entry T
	_ = json.Unmarshal(value, &entry)
	entries[name] = entry
}

// Topic reads and writes the topic of one system. It is safe for concurrent use. Errors wrap event.ErrUnavailable.
type Topic struct {
	client *kgo.Client
	kafka  []kgo.Opt
	prefix string
	name   string
	last   atomic.Pointer[State]
}

// New returns the Topic of the system with a prefix. It sends its frequent requests with client. It creates further
// clients with the options in kafka, only when it has to write.
func New(client *kgo.Client, kafka []kgo.Opt, prefix string) *Topic {
	return &Topic{client: client, kafka: kafka, prefix: prefix, name: topology.ConsumersTopic(prefix)}
}

// Read returns a state that includes all changes which were made before the call. If nothing has changed, it needs one
// request.
func (t *Topic) Read(ctx context.Context) (*State, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	last := t.last.Load()
	ends, err := partitionlog.Ends(ctx, kadm.NewClient(t.client), 0, t.name)
	if err != nil {
		return nil, fmt.Errorf("read the pauses of consumers: %w", err)
	}

	end := ends[t.name]
	if last != nil && last.next == end {
		return last, nil
	}

	state := &State{
		Pauses:   map[string]operator.Pause{},
		Unplaced: map[string]time.Time{},
		problems: map[string]problem{},
		stores:   map[string]storesReport{},
		next:     end,
	}
	span := partitionlog.Span{Topic: t.name, To: end}
	if last != nil && last.next < end { // Otherwise the topic has been recreated.
		maps.Copy(state.Pauses, last.Pauses)
		maps.Copy(state.Unplaced, last.Unplaced)
		maps.Copy(state.problems, last.problems)
		maps.Copy(state.stores, last.stores)
		state.Database = last.Database
		state.IsProbed = last.IsProbed
		state.SnapshotRequest = last.SnapshotRequest
		state.Keys = last.Keys
		state.Name = last.Name
		span.From = last.next
	}

	if err := partitionlog.Read(ctx, t.client, span, nil, state.apply); err != nil {
		return nil, fmt.Errorf("read the pauses of consumers: %w", err)
	}

	t.last.CompareAndSwap(last, state)
	return state, nil
}

// PauseRecord returns the record that pauses a consumer of the system with a prefix.
func PauseRecord(prefix, consumer string, pause operator.Pause) *kgo.Record {
	value, _ := json.Marshal(pause) // only a year beyond 9999 fails
	return &kgo.Record{Topic: topology.ConsumersTopic(prefix), Key: []byte(pausePrefix + consumer), Value: value}
}

// Pause pauses a consumer.
func (t *Topic) Pause(ctx context.Context, consumer string, pause operator.Pause) error {
	return t.produce(ctx, PauseRecord(t.prefix, consumer, pause))
}

// Resume removes the pause of a consumer.
func (t *Topic) Resume(ctx context.Context, consumer string) error {
	return t.write(ctx, pausePrefix+consumer, nil)
}

// Report publishes the problem of a consumer for ProblemLifetime. An empty reason clears the problem.
func (t *Topic) Report(ctx context.Context, consumer, reason string) error {
	var value []byte
	if reason != "" {
		value, _ = json.Marshal(problem{Reason: reason, Seen: time.Now().UTC()}) // cannot fail for the current time
	}

	return t.write(ctx, problemPrefix+consumer, value)
}

func (t *Topic) write(ctx context.Context, key string, value []byte) error {
	return t.produce(ctx, &kgo.Record{Topic: t.name, Key: []byte(key), Value: value})
}

func (t *Topic) produce(ctx context.Context, records ...*kgo.Record) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if err := kafkaclient.ProduceOnce(ctx, t.kafka, records...); err != nil {
		return fmt.Errorf("%w: write to %s: %w", event.ErrUnavailable, t.name, err)
	}

	return nil
}
