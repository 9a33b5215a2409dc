package versioncheck

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/spill"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
	"github.com/cqrsflow/cqrsflow/topology"
)

// compareSnapshots compares the latest snapshot of each stream in a log, if it has the program's decider.Version.
func (r *run) compareSnapshots(ctx context.Context, f *findings, log *aggregates.Type) error {
	if err := r.completeSnapshots(ctx, f, log); err != nil {
		return err
	}

	topic := topology.TopicsOf(r.Runner.Prefix, log.Name).Snapshots
	ends, err := r.endsOf(ctx, topic)
	if err != nil {
		return err
	}

	// Compaction leaves earlier snapshots for a while, so a first pass finds the offset of each stream's latest one.
	var latest spill.Map[string]
	defer latest.Close()
	var done, total int64
	err = r.readSnapshots(ctx, topic, ends, func(rec *kgo.Record) error {
		if !latest.Has(string(rec.Key)) {
			total++
		}

		latest.Set(string(rec.Key), spill.Value{rec.Offset})
		return latest.Err()
	})
	if err != nil {
		return err
	}

	comparer := &stateComparer{run: r, findings: f}
	err = r.readSnapshots(ctx, topic, ends, func(rec *kgo.Record) error {
		if offset, _ := latest.Get(string(rec.Key)); offset[0] != rec.Offset {
			return latest.Err()
		}

		done++
		f.setProgress(done, total)
		if stream := parseSnapshot(log, rec); stream != nil {
			return comparer.add(ctx, stream)
		}

		return nil
	})
	if err != nil {
		return err
	}

	return comparer.finish(ctx)
}

// readSnapshots visits the records of streams in a snapshots topic. Other keys begin with "!", and the processor writes
// only in transactions.
func (r *run) readSnapshots(
	ctx context.Context, topic string, ends map[int32]int64, visit func(*kgo.Record) error,
) error {
	for _, partition := range slices.Sorted(maps.Keys(ends)) {
		span := partitionlog.Span{Topic: topic, Partition: partition, To: ends[partition]}
		err := partitionlog.Read(ctx, r.Kafka, span, nil, func(rec *kgo.Record) error {
			if strings.HasPrefix(string(rec.Key), "!") || !rec.Attrs.IsTransactional() {
				return nil
			}

			return visit(rec)
		})
		if err != nil {
			return err
		}
	}

	return nil
}

// parseSnapshot returns nil unless a command processor of this program could use the snapshot.
func parseSnapshot(log *aggregates.Type, rec *kgo.Record) *stored {
	var snapshot cqrsflowv1.Snapshot
	address := event.StreamKey(rec.Key).In(log.Name)
	typ := log.Member(address.Aggregate)
	if typ == nil || proto.Unmarshal(rec.Value, &snapshot) != nil || snapshot.GetStateVersion() != log.Version {
		return nil
	}

	return &stored{
		typ:      typ,
		address:  address,
		version:  event.Version(snapshot.GetVersion()),
		recorded: time.Unix(0, snapshot.GetRecordedTimeUnixNano()),
		state:    snapshot.GetState(),
	}
}
