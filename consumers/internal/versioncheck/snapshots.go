package versioncheck

import (
	"context"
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
	topics := topology.TopicsOf(r.Runner.Prefix, log.Name)
	if r.RequestSnapshots != nil && !r.hasListedStates(ctx, log) {
		if isCovered, _ := r.awaitRound(ctx, topics); !isCovered {
			f.UncomparedLogs = []string{log.Name}
			f.note("the latest states", "no process has written them in time; this release computes them again")
		}
	}

	spans, err := r.spansOf(ctx, topics.Snapshots)
	if err != nil {
		return err
	}

	// Compaction leaves earlier snapshots for a while, so a first pass finds the offset of each stream's latest one.
	var latest spill.Map[string]
	defer latest.Close()
	err = r.readSnapshots(ctx, spans, func(rec *kgo.Record) error {
		if !latest.Has(string(rec.Key)) {
			f.total++
		}

		latest.Set(string(rec.Key), spill.Value{rec.Offset})
		return latest.Err()
	})
	if err != nil {
		return err
	}

	comparer := &stateComparer{run: r, findings: f}
	var page group
	err = r.readSnapshots(ctx, spans, func(rec *kgo.Record) error {
		if offset, _ := latest.Get(string(rec.Key)); offset[0] != rec.Offset {
			return latest.Err()
		}
		if stream := parseSnapshot(log, rec); stream == nil || !page.add(stream, pageStreams) {
			return nil
		}

		full := page.streams
		page = group{}
		return comparer.comparePage(ctx, full, false)
	})
	if err != nil {
		return err
	}

	return comparer.comparePage(ctx, page.streams, true)
}

// readSnapshots visits the records of streams. Other keys begin with "!", and the processor writes only in
// transactions.
func (r *run) readSnapshots(ctx context.Context, spans []partitionlog.Span, visit func(*kgo.Record) error) error {
	for _, span := range spans {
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
