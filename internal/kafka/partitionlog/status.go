package partitionlog

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Producer is a producer ID with one of its epochs. With version 2 of the transaction protocol (KIP-890), it identifies
// one transaction. With version 1, it can have many transactions.
type Producer struct {
	ID    int64 `json:"id"`
	Epoch int16 `json:"epoch"`
}

// ProducerOf returns the producer of a record that has been written or read.
func ProducerOf(rec *kgo.Record) Producer {
	return Producer{ID: rec.ProducerID, Epoch: rec.ProducerEpoch}
}

// Ref identifies a record of a transaction. Its offset alone would not, because a log that has lost records assigns
// their offsets again.
type Ref struct {
	Topic string
	// TopicID is the result of Checker.TopicID. If it is empty, any topic with the name matches.
	TopicID   string
	Partition int32
	Offset    int64
	Producer  Producer
}

// String returns, for example, "topic/3@17".
func (r Ref) String() string { return fmt.Sprintf("%s/%d@%d", r.Topic, r.Partition, r.Offset) }

// Status is what has become of a record that the brokers have acknowledged.
type Status int

// The values of Status.
const (
	// Unknown means that a transaction at or before the record is still open, or that the leader has not responded.
	Unknown Status = iota
	Committed
	Aborted
	// Deleted means that retention or compaction has removed the record, or that its topic was deleted.
	Deleted
	// Lost means that the log ends before the record, or has another record in its place.
	Lost
)

func (s Status) String() string {
	return [...]string{"unknown", "committed", "aborted", "deleted", "lost"}[s]
}

// statusIn returns the status of a record according to a fetch of committed records from the record's offset. It needs
// only the header of the first batch. In particular, it does not need the transaction's marker, which can lie behind
// the open records of the next transaction (see package txn).
func statusIn(fetched *kmsg.FetchResponseTopicPartition, ref Ref) (Status, error) {
	raw, _, err := firstBatch(fetched.RecordBatches)
	if raw == nil || err != nil {
		return Unknown, err
	}

	var batch kmsg.RecordBatch
	if err := batch.UnsafeReadFrom(raw); err != nil {
		return Unknown, fmt.Errorf("a batch of %d bytes: %w", len(raw), err)
	}

	if batch.FirstOffset > ref.Offset {
		return Deleted, nil
	}

	producer := Producer{ID: batch.ProducerID, Epoch: batch.ProducerEpoch}
	if producer != ref.Producer || batch.Attributes&controlBit != 0 {
		return Lost, nil
	}

	// The response lists only aborted transactions that end after the fetched offset.
	for _, aborted := range fetched.AbortedTransactions {
		if aborted.ProducerID == producer.ID && aborted.FirstOffset <= ref.Offset {
			return Aborted, nil
		}
	}

	return Committed, nil
}
