// Package operations stores what operators have asked for in a Kafka topic with one partition, which never expires
// (FORMAT.md). The order of its records decides between concurrent verbs (jobs.Ledger).
package operations

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/semaphore"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/topology"
)

const (
	// MaxStaleness is the age up to which a ledger may permit an attempt. Append takes at least this long for a drop,
	// so no attempt is permitted after the operator has been told of the drop.
	MaxStaleness = 100 * time.Millisecond
	// requestTimeout limits each read and write.
	requestTimeout = 30 * time.Second
	// format is the version of the JSON. Readers reject any other version.
	format = 1
)

// value is the JSON value of a record.
type value struct {
	Format int `json:"format"`
	jobs.Operation
}

// Log reads and writes the topic of one system. It is safe for concurrent use. Unless a method says otherwise, its
// errors wrap event.ErrUnavailable, or event.ErrCorrupt if a record cannot be read.
type Log struct {
	client *kgo.Client
	kafka  []kgo.Opt
	prefix string

	// reading is a mutex that respects contexts. It guards the following fields.
	reading *semaphore.Weighted
	ledger  *jobs.Ledger
	// offsets contains the offset of each operation in the ledger, and next is the offset after them.
	offsets map[string]int64
	next    int64
	// readAt is a time at which the ledger had all operations.
	readAt time.Time
}

// New returns the Log of the system with a prefix. It reads with client. It creates further clients with the options in
// kafka, only when it has to write.
func New(client *kgo.Client, kafka []kgo.Opt, prefix string) *Log {
	return &Log{client: client, kafka: kafka, prefix: prefix, reading: semaphore.NewWeighted(1)}
}

// Ledger returns a ledger with all operations that were recorded more than maxAge before the call. If nothing has
// changed, it needs at most one request.
func (l *Log) Ledger(ctx context.Context, maxAge time.Duration) (*jobs.Ledger, error) {
	oldest := time.Now().Add(-maxAge)
	if err := l.reading.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer l.reading.Release(1)

	if !l.readAt.After(oldest) {
		if err := l.update(ctx); err != nil {
			return nil, err
		}
	}

	return l.ledger, nil
}

func (l *Log) update(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	began := time.Now()
	topic := topology.OperationsTopic(l.prefix)
	ends, err := partitionlog.Ends(ctx, kadm.NewClient(l.client), 0, topic)
	if err != nil {
		return fmt.Errorf("read the recorded operations: %w", err)
	}

	if isRecreated := ends[topic] < l.next; l.ledger == nil || isRecreated {
		l.ledger = jobs.NewLedger()
		l.offsets = map[string]int64{}
		l.next = 0
	}

	err = l.read(ctx, l.next, ends[topic], func(op jobs.Operation, offset int64) error {
		if _, isRepetition := l.offsets[op.ID]; !isRepetition {
			l.offsets[op.ID] = offset
		}

		l.ledger.Add(op)
		l.next = offset + 1
		return nil
	})
	if err == nil {
		l.next = ends[topic]
		l.readAt = began
	}

	return err
}

// read fails for a record that cannot be decoded, because that record may be a drop.
func (l *Log) read(ctx context.Context, from, to int64, visit func(op jobs.Operation, offset int64) error) error {
	span := partitionlog.Span{Topic: topology.OperationsTopic(l.prefix), From: from, To: to}
	return partitionlog.Read(ctx, l.client, span, nil, func(record *kgo.Record) error {
		if !bytes.HasPrefix(record.Key, []byte(keyPrefix)) { // cqrsflow did not write it.
			return nil
		}

		var decoded value
		if err := json.Unmarshal(record.Value, &decoded); err != nil || decoded.Format != format {
			return fmt.Errorf("%w: the operation at %s@%d cannot be read; run the release that wrote it",
				event.ErrCorrupt, record.Topic, record.Offset)
		}

		return visit(decoded.Operation, record.Offset)
	})
}

// ReadAfter calls visit once for each operation that follows the one with an ID, in order. If there is no such
// operation, it visits all of them. It includes the operations that were recorded before the call.
func (l *Log) ReadAfter(ctx context.Context, id string, visit func(jobs.Operation) error) error {
	if err := l.reading.Acquire(ctx, 1); err != nil {
		return err
	}

	err := l.update(ctx)
	offsets := maps.Clone(l.offsets)
	end := l.next
	l.reading.Release(1)
	if err != nil {
		return err
	}

	var from int64
	if offset, isKnown := offsets[id]; isKnown {
		from = offset + 1
	}

	visited := map[string]bool{}
	return l.read(ctx, from, end, func(op jobs.Operation, _ int64) error {
		if offsets[op.ID] < from || visited[op.ID] {
			return nil
		}

		visited[op.ID] = true
		return visit(op)
	})
}

// keyPrefix precedes the ID of the operation. Keys are unique, so compaction removes no operation.
const keyPrefix = "operation/"

// RecordOf returns the record for an operation of the system with a prefix.
func RecordOf(prefix string, op jobs.Operation) *kgo.Record {
	encoded, _ := json.Marshal(value{Format: format, Operation: op}) // only a year beyond 9999 fails
	return &kgo.Record{Topic: topology.OperationsTopic(prefix), Key: []byte(keyPrefix + op.ID), Value: encoded}
}

// Append records an operation, and returns it with its ID, its time and the author of ctx. The error wraps
// event.ErrInvalid if jobs.Action.Check fails. After any other error, the operation may have been recorded.
func (l *Log) Append(ctx context.Context, op jobs.Operation) (jobs.Operation, error) {
	op.ID = strings.ToLower(rand.Text())
	op.Time = time.Now().UTC().Truncate(time.Millisecond)
	op.Author = jobs.AuthorOf(ctx)
	if err := op.Check(); err != nil {
		return op, err
	}

	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if err := kafkaclient.ProduceOnce(ctx, l.kafka, RecordOf(l.prefix, op)); err != nil {
		return op, fmt.Errorf("%w: `%s` may or may not have been recorded; `cqrsflow operations` shows that: %w",
			event.ErrUnavailable, op.Verb, err)
	}

	if op.Verb == jobs.Drop {
		return op, backoff.Sleep(ctx, MaxStaleness)
	}

	return op, nil
}
