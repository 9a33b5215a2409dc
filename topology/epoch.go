package topology

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/event"
)

// TruncatedOffsets returns those of the given offsets whose partition was truncated below them, for example by an
// unclean leader election, even if it has grown beyond them since. At is the offset at which it was truncated. CutOff
// asks the brokers where the leader epochs ended that the offsets were committed with (KIP-320). Offsets without an
// epoch, and epochs that the brokers no longer know, prove nothing. Errors wrap event.ErrUnavailable.
func TruncatedOffsets(ctx context.Context, adm *kadm.Client, read kadm.Offsets) (kadm.Offsets, error) {
	ask := kadm.OffsetForLeaderEpochRequest{}
	read.Each(func(o kadm.Offset) {
		if o.At > 0 && o.LeaderEpoch >= 0 {
			ask.Add(o.Topic, o.Partition, o.LeaderEpoch)
		}
	})
	if len(ask) == 0 {
		return nil, nil
	}

	ends, err := adm.OffsetForLeaderEpoch(ctx, ask)
	cut := kadm.Offsets{}
	for topic, partitions := range ends {
		for n, end := range partitions {
			err = errors.Join(err, end.Err)
			if o, _ := read.Lookup(topic, n); end.EndOffset >= 0 && end.EndOffset < o.At {
				cut.AddOffset(topic, n, end.EndOffset, end.LeaderEpoch)
			}
		}
	}

	if err != nil {
		return nil, fmt.Errorf("%w: list the end offsets of leader epochs: %w", event.ErrUnavailable, err)
	}

	return cut, nil
}
