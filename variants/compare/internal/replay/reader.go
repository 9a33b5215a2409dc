package replay

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/commandbatch"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
)

// span is a range of offsets in one partition: from is inclusive, and to is exclusive.
type span struct {
	topic     string
	partition int32
	from, to  int64
}

// spanReader reads the committed records of a span in order. It buffers at most one fetch in addition to the current
// one. It is not safe for concurrent use.
type spanReader struct {
	span
	client  *kafkaclient.Reader // nil if the span is empty
	records *kgo.FetchesRecordIter
	next    int64 // the offset of the next record to read
	// onRead is called with the number of offsets that have been read since the last call.
	onRead func(n int64)
}

// stallTimeout is the time after which reading fails if the brokers send nothing. The client itself would retry
// forever.
const stallTimeout = 30 * time.Second

func newSpanReader(opts []kgo.Opt, offsets span, onRead func(int64)) (*spanReader, error) {
	reader := &spanReader{span: offsets, next: offsets.from, onRead: onRead}
	if offsets.from >= offsets.to {
		return reader, nil
	}

	client, err := kafkaclient.NewReader(slices.Concat(opts, commandbatch.ReaderOptions(offsets.topic)),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{
			offsets.topic: {offsets.partition: kgo.NewOffset().At(offsets.from)},
		}),
		kgo.KeepControlRecords(), // the last record may be a transaction marker
		kgo.FetchMaxWait(250*time.Millisecond))
	if err != nil {
		return nil, fmt.Errorf("read %s/%d: %w", offsets.topic, offsets.partition, err)
	}

	reader.client = client
	return reader, nil
}

// nextRecord returns the next record, or nil at the end. Errors wrap event.ErrUnavailable, or are ctx.Err().
func (r *spanReader) nextRecord(ctx context.Context) (*kgo.Record, error) {
	for r.next < r.to {
		for r.records == nil || r.records.Done() {
			if err := r.fetch(ctx); err != nil {
				return nil, err
			}
		}

		rec := r.records.Next()
		if rec.Offset >= r.to {
			r.onRead(r.to - r.next)
			r.next = r.to
			break
		}

		r.onRead(rec.Offset + 1 - r.next)
		r.next = rec.Offset + 1
		if !rec.Attrs.IsControl() {
			return rec, nil
		}
	}

	return nil, nil
}

// fetch waits for the next records from the brokers.
func (r *spanReader) fetch(ctx context.Context) error {
	pollCtx, cancel := context.WithTimeout(ctx, stallTimeout)
	fetches := r.client.PollFetches(pollCtx)
	stalled := pollCtx.Err() != nil
	cancel()
	if err := ctx.Err(); err != nil {
		return err
	}

	if stalled { // the records exist, so the brokers must be unreachable
		return fmt.Errorf("%w: read %s/%d: the brokers sent nothing for %v",
			event.ErrUnavailable, r.topic, r.partition, stallTimeout)
	}

	var fetchErr error
	fetches.EachError(func(_ string, _ int32, err error) { fetchErr = errors.Join(fetchErr, err) })
	if fetchErr != nil {
		return fmt.Errorf("%w: read %s/%d: %w", event.ErrUnavailable, r.topic, r.partition, fetchErr)
	}

	r.records = fetches.RecordIter()
	return nil
}

func (r *spanReader) close() {
	if r.client != nil {
		r.client.Close()
	}
}

// listSpans returns the span of each partition of a topic, up to its last stable offset, which is before the first open
// transaction.
func listSpans(ctx context.Context, admin *kadm.Client, topic string) (map[int32]span, error) {
	starts, ends, err := partitionlog.Bounds(ctx, admin, topic)
	if err != nil {
		return nil, err
	}

	out := map[int32]span{}
	ends.Each(func(o kadm.ListedOffset) {
		start, _ := starts.Lookup(topic, o.Partition)
		out[o.Partition] = span{topic: topic, partition: o.Partition, from: start.Offset, to: o.Offset}
	})
	if len(out) == 0 {
		return nil, fmt.Errorf("%w: there is no topic %s", event.ErrNotFound, topic)
	}

	return out, nil
}
