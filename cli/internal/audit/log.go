package audit

import (
	"bytes"
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/topology"
)

// offsetsPerProgressReport is the distance between the offsets at which Log.Progress is called.
const offsetsPerProgressReport = 1024

// Log describes how to read the events in Kafka.
type Log struct {
	// Kafka contains the client options for connecting to the brokers.
	Kafka []kgo.Opt
	// Prefix is the prefix of the topic names.
	Prefix string
	// Cipher decrypts the personal fields of events. It is nil in a program without personal data.
	Cipher personal.Cipher
	// Progress is called periodically with the number of offsets that have been read and their total. Optional.
	Progress func(done, total int64)
}

// readEvents returns the events of a stream, up to the first Kafka transaction that is still open. Records that no
// processor wrote are skipped. key is the Kafka key of the stream's records.
func (l *Log) readEvents(ctx context.Context, address event.Address, key string) ([]event.Envelope, error) {
	logName := address.Log()
	topic := topology.TopicsOf(l.Prefix, logName).Events
	client, err := kafkaclient.New(l.Kafka...)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", topic, err)
	}
	defer client.Close()
	ends, err := kafkaclient.Complete(kadm.NewClient(client).ListCommittedOffsets(ctx, topic))
	if err != nil {
		return nil, fmt.Errorf("%w: list the ends of %s: %w", event.ErrUnavailable, topic, err)
	}

	partition := topology.PartitionOf(key, int32(len(ends[topic])))
	span := partitionlog.Span{Topic: topic, Partition: partition, To: ends[topic][partition].Offset}
	var found []event.Envelope
	var names record.Names
	err = partitionlog.Read(ctx, client, span, nil, func(r *kgo.Record) error {
		if l.Progress != nil && r.Offset%offsetsPerProgressReport == 0 {
			l.Progress(r.Offset, span.To)
		}

		var envelope event.Envelope
		if string(r.Key) == key && record.ParseEvent(r, logName, &names, &envelope) == nil &&
			envelope.Address() == address {
			envelope.Data = bytes.Clone(envelope.Data) // the record is reused
			found = append(found, envelope)
		}

		return nil
	})
	return found, err
}
