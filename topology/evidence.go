package topology

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// After a power cut, a log can end earlier than before and still be consistent in itself. The only evidence of the loss
// is then a reader's position. The command processor and Recover look for such positions among the offsets of consumer
// groups. So a position that is stored elsewhere is reported as the offset of a group without members (ADR 94).

// EvidenceGroup returns the name of the consumer group whose offsets are the positions that ReportLosses has reported.
func EvidenceGroup(prefix string) string { return prefix + ".checkpoints" }

// ReadPosition is how far a reader has read a partition, according to a store outside Kafka.
type ReadPosition struct {
	Aggregate string
	// LogID is the Recovery.LogID of the log to which the offset refers.
	LogID [16]byte
	kadm.Offset
}

// IsCurrent reports whether the position refers to the log as it is since its last recovery. topicIDs contains the
// IDs of the topics by name.
func (p ReadPosition) IsCurrent(topicIDs map[string][16]byte, recoveries Recoveries) bool {
	id, ok := topicIDs[p.Topic]
	return ok && p.LogID == recoveries.Of(p.Aggregate, p.Partition).LogID(p.Topic, id)
}

// ReportLosses makes the positions that are beyond the intact records of the log visible to Truncations and Recover.
// A report has no effect once the records have come back.
func (t *Topology) ReportLosses(ctx context.Context, topicIDs map[string][16]byte, positions []ReadPosition) error {
	recoveries, err := ReadRecoveries(ctx, t.client, t.cfg.Prefix)
	if err != nil {
		return err
	}

	// The highest offset of each leader epoch is enough.
	byEpoch := map[int32]kadm.Offsets{}
	for _, position := range positions {
		highest := byEpoch[position.LeaderEpoch]
		if position.IsCurrent(topicIDs, recoveries) && position.At > highest[position.Topic][position.Partition].At {
			highest.Add(position.Offset)
			byEpoch[position.LeaderEpoch] = highest
		}
	}

	admin := kadm.NewClient(t.client)
	ends, failures := admin.ListEndOffsets(ctx, slices.Collect(maps.Keys(t.readTopics()))...)
	var evidence kadm.Offsets
	for _, read := range byEpoch {
		cuts, err := findCuts(ctx, admin, read, ends)
		failures = errors.Join(failures, err)
		cuts.Each(func(cut kadm.Offset) { evidence.Add(read[cut.Topic][cut.Partition]) })
	}

	if len(evidence) > 0 {
		failures = errors.Join(failures, admin.CommitAllOffsets(ctx, EvidenceGroup(t.cfg.Prefix), evidence))
	}
	if failures != nil {
		return t.wrapError("report losses of records", failures)
	}

	return nil
}

// Truncations returns the partitions of events and outcomes that lack records which a consumer group has read. If
// a group or a partition is unavailable, it returns an error together with the losses that it has found elsewhere.
func (t *Topology) Truncations(ctx context.Context) ([]Loss, error) {
	groups, err := t.listGroups(ctx)
	if err != nil || len(groups) == 0 {
		return nil, err
	}

	// The ends are read after the offsets, so an offset beyond an end proves a loss.
	admin := kadm.NewClient(t.client)
	aggregateOf := t.readTopics()
	committed := admin.FetchManyOffsets(ctx, groups...)
	ends, failures := admin.ListEndOffsets(ctx, slices.Collect(maps.Keys(aggregateOf))...)

	var losses []Loss
	for _, group := range groups {
		read := committed[group].Fetched.Offsets()
		cuts, err := findCuts(ctx, admin, read, ends)
		failures = errors.Join(failures, err)
		if err := committed[group].Err; !errors.Is(err, kerr.GroupIDNotFound) {
			failures = errors.Join(failures, err)
		}

		for _, cut := range cuts.Sorted() {
			loss := Loss{
				Aggregate: aggregateOf[cut.Topic],
				Topic:     cut.Topic,
				Partition: &cut.Partition,
				Group:     group,
				Committed: read[cut.Topic][cut.Partition].At,
				End:       cut.At,
			}
			if !slices.ContainsFunc(losses, loss.isPartOf) {
				losses = append(losses, loss)
			}
		}
	}

	if failures != nil {
		return losses, t.wrapError("compare the offsets of consumer groups with the log", failures)
	}

	return losses, nil
}

// Err returns an error that describes the loss and how to recover from it. It wraps event.ErrCorrupt.
func (l Loss) Err() error { return lossError(l.Aggregate, []Loss{l}) }

// readTopics returns the aggregate type of each events topic and outcomes topic.
func (t *Topology) readTopics() map[string]string {
	aggregateOf := map[string]string{}
	for _, aggregate := range t.aggregates {
		topics := TopicsOf(t.cfg.Prefix, aggregate)
		aggregateOf[topics.Events] = aggregate
		aggregateOf[topics.Outcomes] = aggregate
	}

	return aggregateOf
}

// findCuts returns where partitions were cut off, for those that had been read further. After an error, the result
// can be incomplete.
func findCuts(
	ctx context.Context, admin *kadm.Client, read kadm.Offsets, ends kadm.ListedOffsets,
) (kadm.Offsets, error) {
	var cuts, within kadm.Offsets
	read.Each(func(offset kadm.Offset) {
		switch end, ok := ends.Lookup(offset.Topic, offset.Partition); {
		case !ok || end.Err != nil:
		case offset.At > end.Offset:
			cuts.AddOffset(offset.Topic, offset.Partition, end.Offset, end.LeaderEpoch)
		default:
			within.Add(offset)
		}
	})

	truncated, err := TruncatedOffsets(ctx, admin, within)
	truncated.Each(cuts.Add)
	return cuts, errors.Join(err, ends.Error())
}
