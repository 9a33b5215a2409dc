package logtest

import (
	"context"
	"math"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
)

// batchWriter is a transactional producer whose batches do not depend on timing. A fetch never splits a batch, so a
// test can rely on a consumer fetching the events of one transaction and partition together, if they fit into one
// batch of 1 MB. Only one goroutine may use a batchWriter at a time.
type batchWriter struct {
	*kgo.Client
	// batched receives a value when a record has been added to a batch.
	batched chan struct{}
}

// newWriter returns a writer, and closes it at the end of the test.
func (l *Log) newWriter(t testing.TB, transactionalID string) *batchWriter {
	t.Helper()
	w := &batchWriter{batched: make(chan struct{}, 1)}
	client, err := kafkaclient.New(append(l.Client(),
		kgo.TransactionalID(transactionalID),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ManualFlushing(),
		kgo.MaxBufferedRecords(math.MaxInt32),
		kgo.WithHooks(w),
	)...)
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(client.Close)
	w.Client = client
	return w
}

// OnProduceRecordPartitioned implements kgo.HookProduceRecordPartitioned.
func (w *batchWriter) OnProduceRecordPartitioned(*kgo.Record, int32) { w.batched <- struct{}{} }

// write writes the records and sets their offsets. After an error, the writer must not be used again.
func (w *batchWriter) write(ctx context.Context, records []*kgo.Record) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	onResult := func(_ *kgo.Record, err error) {
		if err != nil {
			fail(err)
		}
	}

	for _, rec := range records {
		w.Produce(ctx, rec, onResult)

		// For a new topic, the client fills the batches in another goroutine, once it has the metadata. An earlier
		// flush could send a batch that is only partly filled.
		select {
		case <-w.batched:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}

	// Flush fails only if ctx has ended, and the cause says why.
	_ = w.Flush(ctx)
	return context.Cause(ctx)
}
