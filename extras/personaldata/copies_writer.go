package personaldata

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/keyfile"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/keystore"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
)

// deliveryTimeout ends the attempts to write a copy, whose transaction has been aborted by then.
const deliveryTimeout = 10 * time.Second

// keyCopyWriter writes copies of new data keys to a Kafka topic, because the usual failover of PostgreSQL is
// asynchronous, and loses the last seconds (ADR 7). It is safe for concurrent use.
type keyCopyWriter struct {
	client *kgo.Client
	topic  string
}

// newKeyCopyWriter returns a keyCopyWriter for a topic, which must be closed. It does not connect.
func newKeyCopyWriter(kafka []kgo.Opt, topic string) (*keyCopyWriter, error) {
	client, err := kafkaclient.New(slices.Concat(kafka, []kgo.Opt{
		kgo.DisableIdempotentWrite(), // a second copy is harmless, and an idempotent write could not be abandoned
		kgo.RecordDeliveryTimeout(deliveryTimeout),
		kgo.ProducerLinger(0),
	})...)
	if err != nil {
		return nil, fmt.Errorf("create the Kafka client for the topic %s: %w", topic, err)
	}

	return &keyCopyWriter{client: client, topic: topic}, nil
}

// Write returns when all in-sync replicas have the rows, or when ctx ends.
func (w *keyCopyWriter) Write(ctx context.Context, rows []keystore.Row) error {
	results := make(chan error, len(rows))
	for i := range rows {
		value, err := keyfile.MarshalRow(&rows[i])
		if err != nil {
			return err
		}

		record := &kgo.Record{Topic: w.topic, Value: value}
		w.client.Produce(ctx, record, func(_ *kgo.Record, err error) { results <- err })
	}

	for range rows {
		var err error
		select {
		case err = <-results:
		case <-ctx.Done():
			err = ctx.Err()
		}

		if err != nil {
			return fmt.Errorf("write to the topic %s: %w", w.topic, err)
		}
	}

	return nil
}

// Close closes the connections.
func (w *keyCopyWriter) Close() { w.client.Close() }
