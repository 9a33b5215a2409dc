package txn

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
)

// RecordError is the reason why a record was not written.
type RecordError struct {
	Topic     string
	Partition int32
	Err       error
}

func (e *RecordError) Error() string { return fmt.Sprintf("%s/%d: %v", e.Topic, e.Partition, e.Err) }
func (e *RecordError) Unwrap() error { return e.Err }

// LimitBatches makes Flush send batches of at most maxBytes, for a topic that refuses larger ones. A larger record is
// sent alone, because it may fit when it is compressed. The lowest limit counts.
func (t *Transaction) LimitBatches(maxBytes int) {
	if t.batchBytes == 0 || maxBytes < t.batchBytes {
		t.batchBytes = maxBytes
	}
}

// write writes the records within the limit of LimitBatches.
func (t *Transaction) write(ctx context.Context, records []*kgo.Record) error {
	for len(records) > 0 {
		count := len(records)
		if t.batchBytes > 0 {
			count = kafkaclient.CountFitting(records, t.batchBytes)
		}

		if err := t.producer.write(ctx, records[:count]); err != nil {
			return err
		}

		records = records[count:]
	}

	return nil
}
