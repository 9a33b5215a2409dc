package partitionlog

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
)

// At fetches records that have been read before. The offsets must be ascending. If one no longer holds a committed
// record, the error wraps event.ErrCorrupt. Other errors wrap event.ErrUnavailable or those of ctx.
func At(ctx context.Context, opts []kgo.Opt, topic string, partition int32, offsets []int64) ([]*kgo.Record, error) {
	// The offsets of a stream may be far apart. The client reads through gaps of up to near offsets, and jumps over
	// larger ones.
	const near = 2000
	if len(offsets) == 0 {
		return nil, nil
	}

	at := func(offset int64) map[string]map[int32]kgo.Offset {
		return map[string]map[int32]kgo.Offset{topic: {partition: kgo.NewOffset().At(offset)}}
	}
	cl, err := kafkaclient.NewReader(opts,
		kgo.ConsumePartitions(at(offsets[0])),
		kgo.ConsumeResetOffset(kgo.NoResetOffset()),
		kgo.FetchMaxWait(100*time.Millisecond),
		kgo.KeepControlRecords(),
	)
	if err != nil {
		return nil, fmt.Errorf("read %s/%d again: %w", topic, partition, err)
	}
	defer cl.Close()
	out := make([]*kgo.Record, 0, len(offsets))
	for len(out) < len(offsets) {
		fetches := cl.PollFetches(ctx)
		if err := ctx.Err(); err != nil {
			return nil, fmt.Errorf("read %s/%d@%d again: %w", topic, partition, offsets[len(out)], err)
		}

		var last int64 = -1
		for _, fe := range fetches.Errors() {
			if errors.Is(fe.Err, kerr.OffsetOutOfRange) {
				return nil, fmt.Errorf("%w: the log no longer has a record at %s/%d@%d",
					event.ErrCorrupt, topic, partition, offsets[len(out)])
			}

			return nil, fmt.Errorf("%w: read %s/%d again: %w", event.ErrUnavailable, topic, partition, fe.Err)
		}

		for it := fetches.RecordIter(); !it.Done() && len(out) < len(offsets); {
			rec := it.Next()
			last = rec.Offset
			want := offsets[len(out)]
			if rec.Offset < want {
				continue // between two wanted offsets
			}

			if rec.Offset > want || rec.Attrs.IsControl() {
				return nil, fmt.Errorf("%w: the log no longer has a record at %s/%d@%d",
					event.ErrCorrupt, topic, partition, want)
			}

			out = append(out, kafkaclient.CloneRecord(rec))
		}

		if len(out) < len(offsets) && last >= 0 && offsets[len(out)] > last+near {
			cl.RemoveConsumePartitions(map[string][]int32{topic: {partition}})
			cl.AddConsumePartitions(at(offsets[len(out)]))
		}
	}

	return out, nil
}
