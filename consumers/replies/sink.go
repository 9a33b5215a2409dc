package replies

import (
	"context"
	"fmt"
	"io/fs"
	"slices"
	"sync"
	"testing/fstest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/foreigntopic"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// model is a read model without tables, under whose name the progress is stored.
type model struct{ name string }

func (m model) Name() string                                        { return m.name }
func (model) SchemaVersion() int                                    { return 1 }
func (model) Views() map[string]string                              { return nil }
func (model) Parallel() bool                                        { return true }
func (model) Apply(context.Context, pgx.Tx, *readmodel.Batch) error { return nil }

func (model) Migrations() fs.FS {
	return fstest.MapFS{"00001_none.sql": {Data: []byte("-- +goose Up\nSELECT 1;\n")}}
}

// versions, sink and session write the replies of a batch before its checkpoint is stored.
type (
	versions struct {
		rebuild.Store
		writer *writer
	}
	sink struct {
		runner.Sink
		writer *writer
	}
	session struct {
		runner.Session
		writer *writer
	}
)

func (v versions) Prepare(ctx context.Context, version int) (runner.Sink, error) {
	stored, err := v.Store.Prepare(ctx, version)
	return sink{stored, v.writer}, err
}

func (s sink) Open(ctx context.Context, p readmodel.Partition) (runner.Session, error) {
	stored, err := s.Sink.Open(ctx, p)
	if err != nil {
		return nil, err
	}

	return session{stored, s.writer}, nil
}

func (s session) Apply(ctx context.Context, batch *readmodel.Batch) error {
	if len(batch.Outcomes) > 0 {
		if err := s.writer.write(ctx, batch); err != nil {
			return fmt.Errorf("%w: write replies to %s: %w", event.ErrUnavailable, s.writer.topic, err)
		}
	}

	return s.Session.Apply(ctx, batch)
}

// writeTimeout limits one attempt to write a batch.
const writeTimeout = 15 * time.Second

// writer writes to one reply topic. It is safe for concurrent use.
type writer struct {
	kafka        []kgo.Opt
	topic        string
	personalLogs []string

	mu sync.Mutex
	// client is nil before the first write and after a failure. A new client also recognizes a recreated topic.
	client *kgo.Client
}

func (w *writer) write(ctx context.Context, batch *readmodel.Batch) error {
	outcomes := slices.Clone(batch.Outcomes)
	for i := range outcomes {
		outcome := &outcomes[i]
		// No erasure reaches the reply topic.
		if slices.Contains(w.personalLogs, batch.Partition.Aggregate) && outcome.HasApplicationText() {
			outcome.Message = ""
			outcome.Fields = nil
		}
	}

	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	w.mu.Lock()
	defer w.mu.Unlock()
	err := w.connectLocked(ctx)
	if err == nil {
		err = w.produceLocked(ctx, outcomes)
	}
	if err != nil {
		w.closeLocked()
	}

	return err
}

// produceLocked writes the replies to the outcomes. If the topic refuses some for their size, it writes these in two
// halves, and a single one without its texts.
func (w *writer) produceLocked(ctx context.Context, outcomes []wire.Outcome) error {
	records := make([]*kgo.Record, len(outcomes))
	for i := range outcomes {
		records[i] = record.Reply(&outcomes[i], w.topic)
	}

	results := w.client.ProduceSync(ctx, records...)
	err := results.FirstErr()
	if !kafkaclient.IsTooLarge(err) {
		return err
	}

	if len(outcomes) == 1 {
		outcomes[0].Message = ""
		outcomes[0].Fields = nil
		return w.client.ProduceSync(ctx, record.Reply(&outcomes[0], w.topic)).FirstErr()
	}

	hasFailed := map[*kgo.Record]bool{}
	for _, result := range results {
		hasFailed[result.Record] = result.Err != nil
	}

	var unwritten []wire.Outcome
	for i, rec := range records {
		if hasFailed[rec] {
			unwritten = append(unwritten, outcomes[i])
		}
	}

	middle := len(unwritten) / 2
	if err := w.produceLocked(ctx, unwritten[:middle]); err != nil {
		return err
	}

	return w.produceLocked(ctx, unwritten[middle:])
}

// connectLocked also checks the topic, so that a missing topic or ACL gets an error that says what to do.
func (w *writer) connectLocked(ctx context.Context) (err error) {
	if w.client != nil {
		return nil
	}

	// An idempotent producer would ignore the timeout once it has sent a record.
	options := []kgo.Opt{kgo.DisableIdempotentWrite(), kgo.ProducerLinger(0)}
	// Every client must be able to read replies, and KafkaJS cannot read the default, Snappy, without a plug-in.
	options = append(options, kgo.ProducerBatchCompression(kgo.NoCompression()))
	if w.client, err = kafkaclient.New(slices.Concat(w.kafka, options)...); err != nil {
		return err
	}

	_, err = foreigntopic.Describe(ctx, w.client, w.topic, foreigntopic.Write)
	return err
}

func (w *writer) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closeLocked()
}

func (w *writer) closeLocked() {
	if w.client != nil {
		w.client.Close()
		w.client = nil
	}
}
