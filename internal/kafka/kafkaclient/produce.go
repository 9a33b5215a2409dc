package kafkaclient

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"
)

// ProduceOnce writes a record, and waits for the result until ctx ends. It uses a new client, because only closing its
// client ends the wait for a record that has been sent.
func ProduceOnce(ctx context.Context, opts []kgo.Opt, record *kgo.Record) error {
	client, err := New(opts...)
	if err != nil {
		return err
	}
	defer client.Close()

	var result kgo.FirstErrPromise
	client.Produce(ctx, record, result.Promise())
	if err := client.Flush(ctx); err != nil {
		return err
	}

	return result.Err()
}
