package versioncheck

import (
	"context"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Without a list, the states that have changed since the last snapshot round are only in the local stores of the
// processors. So the check asks for a round. If none follows, the new release computes these states again.

const (
	roundPollInterval = 250 * time.Millisecond
	// requestInterval is the time after which a request is repeated, because a partition may have had no owner.
	requestInterval = 5 * time.Second
	// maxSilence is how long the check waits while no snapshots are written, and maxRoundWait how long it waits at all.
	maxSilence   = 15 * time.Second
	maxRoundWait = 5 * time.Minute
	// markerLookback is how far before the end of a snapshots topic the marker of a finished round is.
	markerLookback = 10
)

// completeSnapshots makes sure that each state of a log is in a list or in a snapshot, or records that it is not.
func (r *run) completeSnapshots(ctx context.Context, f *findings, log *aggregates.Type) error {
	if r.RequestSnapshots == nil {
		return nil
	}

	f.update(func() { f.uncomparedLog = log.Name }) // The time can end at any step.
	isComplete, err := r.hasListsWithStates(ctx, log)
	if err == nil && !isComplete {
		isComplete, err = r.awaitRound(ctx, topology.TopicsOf(r.Runner.Prefix, log.Name))
	}
	if isComplete {
		f.update(func() { f.uncomparedLog = "" })
	}

	return err
}

// hasListsWithStates reports whether each aggregate type of a log has a list that the running release updates.
func (r *run) hasListsWithStates(ctx context.Context, log *aggregates.Type) (bool, error) {
	listed := 0
	for _, list := range r.Lists {
		if list.Type.Log() != log.Name {
			continue
		}

		active, err := r.activeWithStates(ctx, list)
		if err != nil {
			return false, err
		}
		if active.IsFilled {
			listed++
		}
	}

	return listed == len(typesIn(log)), nil
}

// awaitRound reports whether the snapshots have come to include all events that the log has now.
func (r *run) awaitRound(ctx context.Context, topics topology.Topics) (bool, error) {
	ends, err := r.endsOf(ctx, topics.Events)
	if err != nil {
		return false, err
	}

	watch := roundWatch{run: r, topics: topics, uncovered: ends, read: map[int32]int64{}}
	began := time.Now()
	var requestedAt time.Time
	for lastChange := began; time.Since(lastChange) < maxSilence && time.Since(began) < maxRoundWait; {
		before := maps.Clone(watch.read)
		if err := watch.update(ctx); err != nil || len(watch.uncovered) == 0 {
			return err == nil, err
		}
		if !maps.Equal(before, watch.read) {
			lastChange = time.Now()
		}

		if time.Since(requestedAt) > requestInterval {
			if !r.hasProcessors(ctx) {
				return false, nil
			}
			if err := r.RequestSnapshots(ctx); err != nil {
				return false, err
			}

			requestedAt = time.Now()
		}

		if err := backoff.Sleep(ctx, roundPollInterval); err != nil {
			return false, err
		}
	}

	return false, nil
}

// hasProcessors is false if Kafka confirms that no process decides commands.
func (r *run) hasProcessors(ctx context.Context) bool {
	id := topology.ProcessorGroup(r.Runner.Prefix)
	groups, err := kadm.NewClient(r.Kafka).DescribeGroups(ctx, id)
	return err != nil || groups[id].Err != nil || len(groups[id].Members) > 0
}

// roundWatch follows the markers in the snapshots topic of a log.
type roundWatch struct {
	*run
	topics topology.Topics
	// uncovered has the end in the events topic of each partition that still needs a round.
	uncovered map[int32]int64
	// read has the offset up to which the snapshots of each partition have been read.
	read map[int32]int64
}

// update removes the partitions from uncovered whose last round has all their events.
func (w *roundWatch) update(ctx context.Context) error {
	ends, err := w.endsOf(ctx, w.topics.Snapshots)
	if err != nil {
		return err
	}

	for partition, end := range w.uncovered {
		from, hasBegun := w.read[partition]
		if !hasBegun {
			from = max(0, ends[partition]-markerLookback)
		}

		w.read[partition] = ends[partition]
		var marker cqrsflowv1.CheckpointMarker
		span := partitionlog.Span{Topic: w.topics.Snapshots, Partition: partition, From: from, To: ends[partition]}
		err := partitionlog.Read(ctx, w.Kafka, span, nil, func(rec *kgo.Record) error {
			if string(rec.Key) == record.MarkerKey {
				_ = proto.Unmarshal(rec.Value, &marker) // An invalid marker covers nothing.
			}

			return nil
		})
		if err != nil {
			return err
		}

		span = partitionlog.Span{Topic: w.topics.Events, Partition: partition, From: marker.GetEventOffset(), To: end}
		hasLater, err := partitionlog.Find(ctx, w.Kafka, span, func(rec *kgo.Record) bool {
			return rec.Attrs.IsTransactional()
		})
		if err != nil {
			return err
		}
		if !hasLater {
			delete(w.uncovered, partition)
		}
	}

	return nil
}
