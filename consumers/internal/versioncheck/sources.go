package versioncheck

import (
	"bytes"
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/topology"
)

// The limits of the events that are decrypted together.
const (
	batchEvents = 1000
	batchBytes  = 4 << 20
)

// eventSource visits the events of some streams of one log up to their stored versions, each stream's in order. It may
// lack events. The visitor may keep them.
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

// errAllRead ends the reading of a partition.
var errAllRead = errors.New("all wanted events have been read")

// logEvents is the eventSource that reads the partitions of the streams from their beginning.
func (r *run) logEvents(ctx context.Context, streams []*stored, visit func(*event.Envelope) error) error {
	log := streams[0].typ.Log()
	topic := topology.TopicsOf(r.Runner.Prefix, log).Events
	ends, err := r.endsOf(ctx, topic)
	if err != nil {
		return err
	}

	wanted := map[int32]map[event.Address]event.Version{}
	for _, stream := range streams {
		partition := topology.PartitionOf(stream.typ.RecordKey(stream.address), int32(len(ends)))
		if wanted[partition] == nil {
			wanted[partition] = map[event.Address]event.Version{}
		}

		wanted[partition][stream.address] = stream.version
	}

	for partition, versions := range wanted {
		span := partitionlog.Span{Topic: topic, Partition: partition, To: ends[partition]}
		err := r.readEvents(ctx, log, span, func(e *event.Envelope) error {
			last, isWanted := versions[e.Address()]
			if !isWanted {
				return nil
			}
			if e.Version >= last {
				delete(versions, e.Address())
			}

			copied := *e
			copied.Data = bytes.Clone(e.Data)
			if err := visit(&copied); err != nil || len(versions) > 0 {
				return err
			}

			return errAllRead
		})
		if err != nil && !errors.Is(err, errAllRead) {
			return err
		}
	}

	return nil
}

// endsOf returns the end offset of each partition of a topic, including its open transactions.
func (r *run) endsOf(ctx context.Context, topic string) (map[int32]int64, error) {
	admin := kadm.NewClient(r.Kafka)
	starts, _, err := partitionlog.Bounds(ctx, admin, topic)
	if err != nil {
		return nil, err
	}

	ends := map[int32]int64{}
	for partition := range starts[topic] {
		end, err := partitionlog.Ends(ctx, admin, partition, topic)
		if err != nil {
			return nil, err
		}

		ends[partition] = end[topic]
	}

	return ends, nil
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

// readClear visits the events of a source with their personal fields decrypted.
func (r *run) readClear(
	ctx context.Context, source eventSource, streams []*stored, visit func(e *event.Envelope, isErased bool),
) error {
	var batch []*event.Envelope
	size := 0
	flush := func() error {
		erased, err := personal.DecryptFor(ctx, r.Runner.Cipher, personal.ForState, batch...)
		if err != nil {
			return err
		}

		for _, e := range batch {
			visit(e, erased[e])
		}

		batch, size = batch[:0], 0
		return nil
	}

	err := source(ctx, streams, func(e *event.Envelope) error {
		batch = append(batch, e)
		size += len(e.Data)
		if len(batch) < batchEvents && size < batchBytes {
			return nil
		}

		return flush()
	})
	if err != nil {
		return err
	}

	return flush()
}
