package streamcheck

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
	"github.com/cqrsflow/cqrsflow/topology"
)

// Log is the log to compare with.
type Log struct {
	Kafka  []kgo.Opt
	Prefix string
	// Progress is called now and then with the number of offsets that have been read and their total. Optional.
	Progress func(done, total int64)
}

// events returns the events of a stream, up to the first transaction that is open now. Records that no processor wrote
// are skipped.
func (l *Log) events(ctx context.Context, at event.Address) ([]event.Envelope, error) {
	aggregate, id := at.Log(), at.RecordKey()
	topic := topology.TopicsOf(l.Prefix, aggregate).Events
	cl, err := kafkaclient.New(l.Kafka...)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", topic, err)
	}
	defer cl.Close()
	ends, err := kadm.NewClient(cl).ListCommittedOffsets(ctx, topic)
	if err == nil {
		err = ends.Error()
	}
	if err != nil {
		return nil, fmt.Errorf("%w: list the ends of %s: %w", event.ErrUnavailable, topic, err)
	}

	p := topology.PartitionOf(id, int32(len(ends[topic])))
	span := partitionlog.Span{Topic: topic, Partition: p, To: ends[topic][p].Offset}
	var found []event.Envelope
	var names record.Names
	err = partitionlog.Read(ctx, l.Kafka, span, nil, func(r *kgo.Record) error {
		if l.Progress != nil && r.Offset%1024 == 0 {
			l.Progress(r.Offset, span.To)
		}

		var e event.Envelope
		if string(r.Key) == id && record.ParseEvent(r, aggregate, &names, &e) == nil && e.Address() == at {
			e.Data = bytes.Clone(e.Data) // the record is reused
			found = append(found, e)
		}

		return nil
	})
	return found, err
}
