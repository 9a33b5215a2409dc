package kafkaclient

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
)

// ProduceOnce writes a few records, and waits for the result until ctx ends. Records for the same partition form one
// batch if they fit into one. It uses a new client, because only closing its client ends the wait for a record that has
// been sent.
func ProduceOnce(ctx context.Context, opts []kgo.Opt, records ...*kgo.Record) error {
	batched := make(batchedSignal, len(records))
	client, err := New(append(slices.Clip(opts), kgo.ManualFlushing(), kgo.WithHooks(batched))...)
	if err != nil {
		return err
	}
	defer client.Close()

	results := make(chan error, len(records))
	for _, record := range records {
		client.Produce(ctx, record, func(_ *kgo.Record, err error) { results <- err })
	}

	// The client fills the batch when it has loaded the metadata. An earlier flush could send a part of the batch.
	for range records {
		select {
		case <-batched:
		case err := <-results: // Nothing has been sent, so the result is a failure.
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	}

	if err := client.Flush(ctx); err != nil {
		return err
	}

	for range records {
		if err := <-results; err != nil {
			return err
		}
	}

	return nil
}

// batchedSignal receives a value for each record that a client has added to a batch.
type batchedSignal chan struct{}

// OnProduceRecordPartitioned implements kgo.HookProduceRecordPartitioned.
func (s batchedSignal) OnProduceRecordPartitioned(*kgo.Record, int32) { s <- struct{}{} }
