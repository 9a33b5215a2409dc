package cqrsflowtest

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/internal/kafka/foreigntopic"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
)

// Produce writes a record to a topic, as another team's service would. It returns when Kafka has stored the record; use
// [Await] to wait for its effect. An empty key writes a record without a key.
//
// A value of type []byte or string is written as it is, and nil writes a tombstone. A protobuf message is written in
// the binary format. Any other value is written as JSON.
//
// The test fails if the topic does not exist. The system creates the topics of inbound and outbound parts, and
// [CreateTopic] creates others.
func Produce(t testing.TB, topic, key string, value any, headers ...kgo.RecordHeader) {
	t.Helper()
	system := Start(t)
	record := &kgo.Record{Topic: topic, Headers: headers}
	if key != "" {
		record.Key = []byte(key)
	}

	var err error
	if record.Value, err = encodeValue(value); err != nil {
		t.Fatalf("cqrsflowtest: encode the record for %s: %v", topic, err)
	}

	if _, err := foreigntopic.Describe(t.Context(), system.kafka, topic, foreigntopic.Write); err != nil {
		t.Fatal("cqrsflowtest: ", err)
	}

	if err := system.kafka.ProduceSync(t.Context(), record).FirstErr(); err != nil {
		t.Fatalf("cqrsflowtest: write to %s: %v", topic, err)
	}
}

func encodeValue(value any) ([]byte, error) {
	switch typed := value.(type) {
	case nil:
		return nil, nil
	case []byte:
		return typed, nil
	case string:
		return []byte(typed), nil
	case proto.Message:
		return codec.Marshal(typed)
	default:
		return json.Marshal(value)
	}
}

// CreateTopic creates a topic with the given number of partitions, unless the topic exists.
func CreateTopic(t testing.TB, topic string, partitions int32) {
	t.Helper()
	if err := Start(t).services.CreateForeignTopic(t.Context(), topic, partitions); err != nil {
		t.Fatal("cqrsflowtest: ", err)
	}
}

// Records returns the records that a topic contains now, including those of other tests, as a consumer that reads
// committed records sees them. They are ordered by partition, and then by offset. The test fails if the topic does not
// exist.
func Records(t testing.TB, topic string) []*kgo.Record {
	t.Helper()
	records, err := Start(t).readTopic(t.Context(), topic)
	if err != nil {
		t.Fatal("cqrsflowtest: ", err)
	}

	return records
}

// AwaitRecords waits until a topic contains at least count records with the key, and returns all records with the key
// in order. After a minute, the test fails.
func AwaitRecords(t testing.TB, topic, key string, count int) []*kgo.Record {
	t.Helper()
	timeout := time.After(awaitTimeout)
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	for {
		all := Records(t, topic)
		total := len(all)
		matching := slices.DeleteFunc(all, func(record *kgo.Record) bool { return string(record.Key) != key })
		if len(matching) >= count {
			return matching
		}

		select {
		case <-timeout:
			t.Fatalf("after %v, %s has %d records with the key %q, want %d; it has %d records with other keys",
				awaitTimeout, topic, len(matching), key, count, total-len(matching))
		case <-ticker.C:
		}
	}
}

// readTopic returns the committed records of all partitions.
func (s *System) readTopic(ctx context.Context, topic string) ([]*kgo.Record, error) {
	described, err := foreigntopic.Describe(ctx, s.kafka, topic, foreigntopic.Read)
	if err != nil {
		return nil, err
	}

	var records []*kgo.Record
	for partition := range described.Partitions {
		ends, err := partitionlog.Ends(ctx, kadm.NewClient(s.kafka), partition, topic)
		if err != nil {
			return nil, err
		}

		span := partitionlog.Span{Topic: topic, Partition: partition, To: ends[topic]}
		err = partitionlog.Read(ctx, s.kafka, span, nil, func(record *kgo.Record) error {
			records = append(records, kafkaclient.CloneRecord(record))
			return nil
		})
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", span, err)
		}
	}

	return records, nil
}
