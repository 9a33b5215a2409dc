package topology

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/event"
)

// TruncatedOffsets finds the committed offsets that point to lost records. Records are lost if a partition is
// truncated, for example by an unclean leader election. Such an offset is found even if the partition has since grown
// beyond it again. In the result, At is the offset at which the partition was truncated.
//
// TruncatedOffsets queries the brokers for the end of the leader epoch that each offset was committed with (KIP-320).
// It ignores offsets without an epoch, and epochs that the brokers no longer store. Errors wrap event.ErrUnavailable.
func TruncatedOffsets(ctx context.Context, admin *kadm.Client, committed kadm.Offsets) (kadm.Offsets, error) {
	request := kadm.OffsetForLeaderEpochRequest{}
	committed.Each(func(o kadm.Offset) {
		if o.At > 0 && o.LeaderEpoch >= 0 {
			request.Add(o.Topic, o.Partition, o.LeaderEpoch)
		}
	})
	if len(request) == 0 {
		return nil, nil
	}

	epochEnds, err := admin.OffsetForLeaderEpoch(ctx, request)
	truncated := kadm.Offsets{}
	for topic, partitions := range epochEnds {
		for partition, end := range partitions {
			err = errors.Join(err, end.Err)
			offset, _ := committed.Lookup(topic, partition)
			if end.EndOffset >= 0 && end.EndOffset < offset.At {
				truncated.AddOffset(topic, partition, end.EndOffset, end.LeaderEpoch)
			}
		}
	}

	if err != nil {
		return nil, fmt.Errorf("%w: list the end offsets of leader epochs: %w", event.ErrUnavailable, err)
	}

	return truncated, nil
}
