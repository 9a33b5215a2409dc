package versioncheck

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/topology"
)

// eventSource visits the events of some streams of one log up to their stored versions, each stream's in order. It may
// lack events. An event is valid only during its visit.
type eventSource func(ctx context.Context, streams []*stored, visit func(*event.Envelope) error) error

// historyEvents is the eventSource that reads only the wanted streams. It has nothing without a database.
func (r *run) historyEvents(ctx context.Context, streams []*stored, visit func(*event.Envelope) error) error {
	if r.Store == nil {
		return nil
	}

	prefixes := make([]readstore.StreamPrefix, len(streams))
	for i, stream := range streams {
		prefixes[i] = readstore.StreamPrefix{Address: stream.address, Version: stream.version}
	}

	err := readstore.VisitPrefixes(ctx, r.Store.Pool(), prefixes, visit)
	if pg.IsMissing(pg.SQLState(err)) {
		return nil
	}

	return err
}

// logEvents is the eventSource that reads the partitions of the streams from their beginning.
func (r *run) logEvents(ctx context.Context, streams []*stored, visit func(*event.Envelope) error) error {
	log := streams[0].typ.Log()
	spans, err := r.spansOf(ctx, topology.TopicsOf(r.Runner.Prefix, log).Events)
	if err != nil {
		return err
	}

	isWanted := map[event.Address]bool{}
	partitions := map[int32]bool{}
	for _, stream := range streams {
		isWanted[stream.address] = true
		partitions[topology.PartitionOf(stream.typ.RecordKey(stream.address), int32(len(spans)))] = true
	}

	for partition := range partitions {
		err := r.readEvents(ctx, log, spans[partition], func(e *event.Envelope) error {
			if !isWanted[e.Address()] {
				return nil
			}

			return visit(e)
		})
		if err != nil {
			return err
		}
	}

	return nil
}

// spansOf returns all that each partition of a topic has now, including its open transactions, by partition.
func (r *run) spansOf(ctx context.Context, topic string) ([]partitionlog.Span, error) {
	ends, err := kafkaclient.Complete(kadm.NewClient(r.Kafka).ListEndOffsets(ctx, topic))
	if err != nil {
		return nil, fmt.Errorf("%w: offsets of %s: %w", event.ErrUnavailable, topic, err)
	}

	spans := make([]partitionlog.Span, len(ends[topic]))
	for partition, end := range ends[topic] {
		spans[partition] = partitionlog.Span{Topic: topic, Partition: partition, To: end.Offset}
	}

	return spans, nil
}

// readEvents visits the events in a span of a log. An event is valid only during its visit.
func (r *run) readEvents(
	ctx context.Context, log string, span partitionlog.Span, visit func(*event.Envelope) error,
) error {
	var names record.Names
	var e event.Envelope
	return partitionlog.Read(ctx, r.Kafka, span, nil, func(rec *kgo.Record) error {
		if record.ParseEvent(rec, log, &names, &e) != nil { // All readers skip other records.
			return nil
		}

		return visit(&e)
	})
}
