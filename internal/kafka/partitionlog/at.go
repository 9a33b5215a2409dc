package partitionlog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/commandbatch"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
)

// At fetches the records at the given offsets. The offsets must be ascending, and must come from records that were read
// earlier. If an offset no longer holds a committed record, At returns the records before that offset, and an error
// that wraps event.ErrCorrupt. Other errors wrap event.ErrUnavailable or ctx.Err().
func At(ctx context.Context, opts []kgo.Opt, topic string, partition int32, offsets []int64) ([]*kgo.Record, error) {
	// The offsets of a stream may be far apart. The client reads through gaps of up to maxGap offsets, and jumps over
	// larger ones.
	const maxGap = 2000
	if len(offsets) == 0 {
		return nil, nil
	}

	startAt := func(offset int64) map[string]map[int32]kgo.Offset {
		return map[string]map[int32]kgo.Offset{topic: {partition: kgo.NewOffset().At(offset)}}
	}
	reader, err := kafkaclient.NewReader(slices.Concat(opts, commandbatch.ReaderOptions(topic)),
		kgo.ConsumePartitions(startAt(offsets[0])),
		kgo.ConsumeResetOffset(kgo.NoResetOffset()),
		kgo.FetchMaxWait(100*time.Millisecond),
		kgo.KeepControlRecords(),
	)
	if err != nil {
		return nil, fmt.Errorf("read %s/%d again: %w", topic, partition, err)
	}
	defer reader.Close()
	records := make([]*kgo.Record, 0, len(offsets))
	for len(records) < len(offsets) {
		fetches := reader.PollFetches(ctx)
		if err := ctx.Err(); err != nil {
			return nil, fmt.Errorf("read %s/%d@%d again: %w", topic, partition, offsets[len(records)], err)
		}

		if errs := fetches.Errors(); len(errs) > 0 {
			err := errs[0].Err
			if errors.Is(err, kerr.OffsetOutOfRange) {
				return records, fmt.Errorf("%w: the log no longer has a record at %s/%d@%d",
					event.ErrCorrupt, topic, partition, offsets[len(records)])
			}

			return nil, fmt.Errorf("%w: read %s/%d again: %w", event.ErrUnavailable, topic, partition, err)
		}

		lastRead := int64(-1)
		for it := fetches.RecordIter(); !it.Done() && len(records) < len(offsets); {
			rec := it.Next()
			lastRead = rec.Offset
			want := offsets[len(records)]
			if rec.Offset < want {
				continue // between two wanted offsets
			}

			if rec.Offset > want || rec.Attrs.IsControl() {
				return records, fmt.Errorf("%w: the log no longer has a record at %s/%d@%d",
					event.ErrCorrupt, topic, partition, want)
			}

			records = append(records, kafkaclient.CloneRecord(rec))
		}

		// Jump to the next wanted offset if it is far ahead.
		if len(records) < len(offsets) && lastRead >= 0 && offsets[len(records)] > lastRead+maxGap {
			reader.RemoveConsumePartitions(map[string][]int32{topic: {partition}})
			reader.AddConsumePartitions(startAt(offsets[len(records)]))
		}
	}

	return records, nil
}

// Existing is like At, but leaves out the offsets that hold no committed record. It returns the records by offset.
func Existing(
	ctx context.Context,
	admin *kadm.Client,
	opts []kgo.Opt,
	topic string,
	partition int32,
	offsets []int64,
) (map[int64]*kgo.Record, error) {
	ends, err := Ends(ctx, admin, partition, topic)
	if err != nil {
		return nil, err
	}

	// At would wait for a record at an offset that the log has not reached.
	beforeEnd, _ := slices.BinarySearch(offsets, ends[topic])
	remaining := offsets[:beforeEnd]
	existing := map[int64]*kgo.Record{}
	for {
		records, err := At(ctx, opts, topic, partition, remaining)
		if err != nil && !errors.Is(err, event.ErrCorrupt) {
			return nil, err
		}

		for _, rec := range records {
			existing[rec.Offset] = rec
		}

		if err == nil {
			return existing, nil
		}

		remaining = remaining[len(records)+1:] // continue after the missing record
	}
}
