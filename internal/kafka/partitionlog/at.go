package partitionlog

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
)

// At fetches the records at the given offsets. The offsets must be ascending, and must come from records that were read
// earlier. If an offset no longer holds a committed record, At returns the records before that offset, and an error
// that wraps event.ErrCorrupt. Other errors wrap event.ErrUnavailable or ctx.Err().
func At(ctx context.Context, opts []kgo.Opt, topic string, partition int32, offsets []int64) ([]*kgo.Record, error) {
	client, err := kafkaclient.New(opts...)
	if err != nil {
		return nil, fmt.Errorf("read %s/%d again: %w", topic, partition, err)
	}
	defer client.Close()

	records := make([]*kgo.Record, 0, len(offsets))
	for len(records) < len(offsets) {
		wanted := nearOffsets(offsets[len(records):])
		span := Span{Topic: topic, Partition: partition, From: wanted[0], To: wanted[len(wanted)-1] + 1}
		err := Read(ctx, client, span, nil, func(rec *kgo.Record) error {
			if len(wanted) > 0 && rec.Offset == wanted[0] {
				records = append(records, kafkaclient.CloneRecord(rec))
				wanted = wanted[1:]
			}

			return nil
		})
		if err != nil && !errors.Is(err, kerr.OffsetOutOfRange) {
			return nil, err
		}
		if len(wanted) > 0 {
			return records, fmt.Errorf("%w: the log no longer has a record at %s/%d@%d",
				event.ErrCorrupt, topic, partition, wanted[0])
		}
	}

	return records, nil
}

// nearOffsets returns the first offsets, up to a gap that is faster to jump over than to read through.
func nearOffsets(offsets []int64) []int64 {
	const maxGap = 2000
	count := 1
	for count < len(offsets) && offsets[count] <= offsets[count-1]+maxGap {
		count++
	}

	return offsets[:count]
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
