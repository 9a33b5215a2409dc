package engine

import (
	"context"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound/internal/store"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/foreigntopic"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Extent describes the records that a topic has.
type Extent struct {
	Topic   string
	TopicID [16]byte
	// Starts and Ends contain each partition's first offset and its last stable offset.
	Starts, Ends []int64
	// epochs contains the current leader epoch of each partition.
	epochs []int32
}

// ExtentOf returns the current extent of a topic. Errors wrap event.ErrConfig or event.ErrUnavailable.
func ExtentOf(ctx context.Context, client *kgo.Client, name string) (Extent, error) {
	topic, err := foreigntopic.Describe(ctx, client, name, foreigntopic.Read)
	if err != nil {
		return Extent{}, err
	}

	admin := kadm.NewClient(client)
	listed, err := admin.ListStartOffsets(ctx, name)
	starts, err := byPartition(listed, err, name, int(topic.Partitions))
	if err != nil {
		return Extent{}, err
	}

	listed, err = admin.ListCommittedOffsets(ctx, name)
	ends, err := byPartition(listed, err, name, int(topic.Partitions))
	if err != nil {
		return Extent{}, err
	}

	extent := Extent{Topic: name, TopicID: topic.ID}
	for partition, end := range ends {
		extent.Starts = append(extent.Starts, starts[partition].Offset)
		extent.Ends = append(extent.Ends, end.Offset)
		extent.epochs = append(extent.epochs, end.LeaderEpoch)
	}

	return extent, nil
}

// byPartition converts the result of listing offsets.
func byPartition(listed kadm.ListedOffsets, err error, topic string, partitions int) ([]kadm.ListedOffset, error) {
	if err == nil {
		err = listed.Error()
	}
	if err != nil {
		return nil, fmt.Errorf("%w: list the offsets of %s: %w", event.ErrUnavailable, topic, err)
	}

	offsets := make([]kadm.ListedOffset, partitions)
	for partition := range partitions {
		offset, found := listed.Lookup(topic, int32(partition))
		if !found {
			return nil, fmt.Errorf("%w: %s/%d has no offsets yet", event.ErrUnavailable, topic, partition)
		}

		offsets[partition] = offset
	}

	return offsets, nil
}

// positionAt returns the position of an offset that a partition has now.
func (x Extent) positionAt(partition int, offset int64) foreigntopic.Position {
	return foreigntopic.Position{Offset: offset, Epoch: x.epochs[partition]}
}

// Next returns the offset of the next record to read in a partition.
func (x Extent) Next(progress store.Progress, partition int) int64 {
	if progress.TopicID != x.TopicID {
		return x.Starts[partition]
	}

	return max(x.Starts[partition], progress.In(partition).Offset)
}

// Lag returns the number of offsets that remain to be read in a partition.
func (x Extent) Lag(progress store.Progress, partition int) int64 {
	return max(0, x.Ends[partition]-x.Next(progress, partition))
}

// Gap is a partition in which reading cannot continue at the progress.
type Gap struct {
	reason string
	// next is the offset of the first record that has not been read, or unknownOffset.
	next int64
	// isTransient is true if nothing will show the gap once the partition has grown.
	isTransient bool
}

const (
	unknownOffset int64 = -1
	// lostEpoch replaces the epoch of a position with a transient gap. No leader reaches this epoch, so the gap
	// remains until an operator moves the position.
	lostEpoch int32 = math.MaxInt32
)

// Gaps returns the gaps by partition. The progress must be older than the extent. Errors wrap event.ErrUnavailable.
func (x Extent) Gaps(ctx context.Context, client *kgo.Client, progress store.Progress) (map[int]Gap, error) {
	gaps := map[int]Gap{}
	if progress.TopicID != x.TopicID {
		for partition := range x.Starts {
			gaps[partition] = Gap{next: unknownOffset, reason: "the stored offsets belong to another topic (its ID " +
				"differs): either Topic has changed in the inbound's Spec, or the topic has been recreated or replaced"}
		}

		return gaps, nil
	}

	var inEarlierEpochs kadm.Offsets
	for partition, epoch := range x.epochs {
		if at := progress.In(partition); at.Epoch < epoch {
			inEarlierEpochs.AddOffset(x.Topic, int32(partition), at.Offset, at.Epoch)
		}
	}

	truncated, err := topology.TruncatedOffsets(ctx, kadm.NewClient(client), inEarlierEpochs)
	if err != nil {
		return nil, err
	}

	for partition := range x.Starts {
		at := progress.In(partition)
		intactEnd := x.Ends[partition]
		if cut, found := truncated.Lookup(x.Topic, int32(partition)); found {
			intactEnd = max(cut.At, x.Starts[partition])
		}

		if gap := x.gapAt(partition, at, intactEnd); gap != nil {
			gaps[partition] = *gap
		}
	}

	return gaps, nil
}

// gapAt returns the gap at a position, or nil. intactEnd is the offset up to which the partition still has the records
// that it had when the position was reached, as far as the leader epochs show.
func (x Extent) gapAt(partition int, at foreigntopic.Position, intactEnd int64) *Gap {
	name := fmt.Sprintf("%s/%d", x.Topic, partition)
	start, epoch := x.Starts[partition], x.epochs[partition]
	lostSomewhere := fmt.Sprintf("%s has lost records before the offset %d, up to which it was read", name, at.Offset)
	switch {
	case at.Epoch == lostEpoch, epoch != foreigntopic.NoEpoch && at.Epoch > epoch:
		return &Gap{next: unknownOffset, reason: lostSomewhere}
	case at.Offset < start:
		return &Gap{next: start, reason: fmt.Sprintf(
			"the offsets %d to %d of %s have expired before they were read", at.Offset, start-1, name)}
	case at.Offset <= intactEnd:
		return nil
	case at.Epoch == epoch, at.Epoch == foreigntopic.NoEpoch:
		return &Gap{next: unknownOffset, reason: lostSomewhere, isTransient: true}
	default:
		return &Gap{next: intactEnd, reason: fmt.Sprintf("%s has lost the records at the offsets %d to %d after "+
			"they were read; their effects remain, and new records get the same offsets", name, intactEnd, at.Offset-1)}
	}
}
