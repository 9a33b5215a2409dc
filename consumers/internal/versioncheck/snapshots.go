package versioncheck

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
	"github.com/cqrsflow/cqrsflow/topology"
)

const (
	// Only the end of a snapshots topic is read. Earlier records may have been replaced.
	maxSnapshots     = 20_000
	maxSnapshotBytes = 16 << 20
	// recentEvents is the number of events that are read first. The streams that begin there need no others.
	recentEvents = 100_000
)

// snapshotPartition is a partition of a log.
type snapshotPartition struct {
	log       *aggregates.Type
	snapshots partitionlog.Span
	events    string
	// lastOffsets contains the offset of the last event in each snapshot.
	lastOffsets map[event.Address]int64
}

// compareSnapshots compares the latest snapshots of all logs.
func (r *run) compareSnapshots(ctx context.Context) error {
	var topics []string
	for _, log := range r.Logs {
		topics = append(topics, topology.TopicsOf(r.Prefix, log.Name).Snapshots)
	}

	if len(topics) == 0 {
		return nil
	}

	limited, cancel := context.WithDeadline(ctx, r.deadline)
	defer cancel()
	starts, ends, err := partitionlog.Bounds(limited, kadm.NewClient(r.Kafka), topics...)
	if err != nil {
		return err
	}

	for i, log := range r.Logs {
		var spans []partitionlog.Span
		for number, end := range ends[topics[i]] {
			from := max(starts[topics[i]][number].Offset, end.Offset-maxSnapshots)
			spans = append(spans, partitionlog.Span{Topic: topics[i], Partition: number, From: from, To: end.Offset})
		}

		r.compareLog(ctx, r.share(len(r.Logs)-i), log, spans)
	}

	return nil
}

// compareLog compares the snapshots in some spans, which divide the time until the deadline.
func (r *run) compareLog(ctx context.Context, deadline time.Time, log *aggregates.Type, spans []partitionlog.Span) {
	c := r.newComparison(nil)
	total := 0
	var errs []error
	for i, span := range spans {
		partition := &snapshotPartition{log: log, snapshots: span, events: topology.TopicsOf(r.Prefix, log.Name).Events}
		partDeadline := time.Now().Add(time.Until(deadline) / time.Duration(len(spans)-i))
		limited, cancel := context.WithDeadline(ctx, partDeadline)
		streams, err := partition.read(limited, r.Kafka)
		cancel()
		if err == nil && len(streams) > 0 {
			c.events = partition.eventSource(r.Kafka)
			err = c.compare(ctx, partDeadline, streams)
		}

		total += len(streams)
		errs = append(errs, err)
	}

	c.report("the snapshots of "+log.Name, total, errors.Join(errs...))
}

// read returns the streams whose snapshots a command processor of this program would use.
func (p *snapshotPartition) read(ctx context.Context, client *kgo.Client) ([]*stored, error) {
	streams := map[event.Address]*stored{}
	p.lastOffsets = map[event.Address]int64{}
	size := 0
	isUsable := false
	err := partitionlog.Read(ctx, client, p.snapshots, nil, func(rec *kgo.Record) error {
		key := string(rec.Key)
		if key == record.MarkerKey {
			var marker cqrsflowv1.CheckpointMarker
			isUsable = proto.Unmarshal(rec.Value, &marker) == nil && marker.GetStateVersion() == p.log.Version
			if !isUsable {
				clear(streams)
			}
		}

		if strings.HasPrefix(key, "!") {
			return nil
		}

		address := event.StreamKey(key).In(p.log.Name)
		delete(streams, address)
		var snapshot cqrsflowv1.Snapshot
		typ := p.log.Member(address.Aggregate)
		isOwn := proto.Unmarshal(rec.Value, &snapshot) == nil && snapshot.GetStateVersion() == p.log.Version
		if !isOwn || typ == nil || snapshot.GetVersion() > maxStoredVersion || size > maxSnapshotBytes {
			return nil
		}

		size += len(snapshot.GetState())
		p.lastOffsets[address] = snapshot.GetEventOffset()
		streams[address] = &stored{
			typ:      typ,
			address:  address,
			version:  event.Version(snapshot.GetVersion()),
			recorded: time.Unix(0, snapshot.GetRecordedTimeUnixNano()),
			state:    snapshot.GetState(),
		}
		return nil
	})
	if err != nil || !isUsable {
		return nil, err
	}

	return slices.Collect(maps.Values(streams)), nil
}

// eventSource reads the events topic up to the last event of the streams. It begins with the recent events, because the
// time may not suffice for the whole topic.
func (p *snapshotPartition) eventSource(client *kgo.Client) eventSource {
	return func(ctx context.Context, streams []*stored, visit func(*event.Envelope) error) error {
		var end int64
		for _, stream := range streams {
			end = max(end, p.lastOffsets[stream.address]+1)
		}

		// begun contains the streams whose first event has been visited.
		begun := map[event.Address]bool{}
		var names record.Names
		var e event.Envelope
		read := func(from int64) error {
			span := partitionlog.Span{Topic: p.events, Partition: p.snapshots.Partition, From: from, To: end}
			return partitionlog.Read(ctx, client, span, nil, func(rec *kgo.Record) error {
				if record.ParseEvent(rec, p.log.Name, &names, &e) != nil {
					return nil
				}

				if _, isStored := p.lastOffsets[e.Address()]; isStored && e.Version == 1 {
					begun[e.Address()] = true
				}

				return visit(&e)
			})
		}

		from := max(0, end-recentEvents)
		if err := read(from); err != nil || from == 0 {
			return err
		}

		if !slices.ContainsFunc(streams, func(stream *stored) bool { return !begun[stream.address] }) {
			return nil
		}

		return read(0)
	}
}
