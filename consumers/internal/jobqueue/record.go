package jobqueue

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// CopyOf returns the key, the value and the headers of a record.
func CopyOf(record *kgo.Record) jobs.Record {
	copied := jobs.Record{Key: record.Key, Value: record.Value}
	for _, header := range record.Headers {
		copied.Headers = append(copied.Headers, jobs.Header{Key: []byte(header.Key), Value: header.Value})
	}

	return copied
}

// Encode returns the value of jobs.Row.Record.
func Encode(copied jobs.Record) json.RawMessage {
	encoded, _ := json.Marshal(copied) // bytes, strings and numbers cannot fail
	return encoded
}

// Decode returns the record of a job, and the ID of its topic. Errors wrap event.ErrCorrupt.
func Decode(job *jobs.Row) (_ *kgo.Record, topicID [16]byte, _ error) {
	var copied jobs.Record
	if err := json.Unmarshal(job.Record, &copied); err != nil {
		return nil, topicID, fmt.Errorf("%w: the copy of the record: %w", event.ErrCorrupt, err)
	}

	record := &kgo.Record{
		Topic:       copied.Topic,
		Partition:   job.Partition,
		Offset:      job.Offset,
		LeaderEpoch: copied.Epoch,
		Timestamp:   time.UnixMilli(copied.Timestamp),
		Key:         copied.Key,
		Value:       copied.Value,
	}
	for _, header := range copied.Headers {
		record.Headers = append(record.Headers, kgo.RecordHeader{Key: string(header.Key), Value: header.Value})
	}

	copy(topicID[:], copied.TopicID)
	return record, topicID, nil
}
