package versioncheck

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Without a list, the states that have changed since the last snapshot round are only in the local stores of the
// processors. So the check asks for a round. If none follows, the new release computes these states again.

const (
	maxRoundWait = 30 * time.Second
	// markerLookback is how far before the end of a snapshots topic the marker of a finished round is.
	markerLookback = 10
)

// awaitRound reports whether the snapshots of a log have come to include all events that it has now.
func (r *run) awaitRound(ctx context.Context, topics topology.Topics) (bool, error) {
	uncovered, err := r.spansOf(ctx, topics.Events)
	if err != nil {
		return false, err
	}

	began := time.Now()
	err = backoff.Poll(ctx, retryPause, func() (isOver bool, err error) {
		snapshots, err := r.spansOf(ctx, topics.Snapshots)
		uncovered = slices.DeleteFunc(uncovered, func(events partitionlog.Span) bool {
			return err == nil && r.isCovered(ctx, events, snapshots[events.Partition])
		})
		if err != nil || len(uncovered) == 0 || time.Since(began) > maxRoundWait || !r.hasProcessors(ctx) {
			return true, err
		}

		return false, r.RequestSnapshots(ctx) // It is repeated, because a partition may have had no owner.
	})
	return len(uncovered) == 0, err
}

// isCovered reports whether the snapshots of a partition end with the marker of a round that has all the events.
func (r *run) isCovered(ctx context.Context, events, snapshots partitionlog.Span) bool {
	var marker cqrsflowv1.CheckpointMarker
	snapshots.From = max(0, snapshots.To-markerLookback)
	err := partitionlog.Read(ctx, r.Kafka, snapshots, nil, func(rec *kgo.Record) error {
		if string(rec.Key) == record.MarkerKey {
			return proto.Unmarshal(rec.Value, &marker)
		}

		return nil
	})
	events.From = marker.GetEventOffset()
	isEvent := func(rec *kgo.Record) bool { return rec.Attrs.IsTransactional() }
	hasLater, findErr := partitionlog.Find(ctx, r.Kafka, events, isEvent)
	return err == nil && findErr == nil && !hasLater
}

// hasProcessors is false if Kafka confirms that no process decides commands.
func (r *run) hasProcessors(ctx context.Context) bool {
	id := topology.ProcessorGroup(r.Runner.Prefix)
	groups, err := kadm.NewClient(r.Kafka).DescribeGroups(ctx, id)
	return err != nil || groups[id].Err != nil || len(groups[id].Members) > 0
}
