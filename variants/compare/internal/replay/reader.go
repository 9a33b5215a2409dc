package replay

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
)

// spanReader returns the committed records of a span one by one. It is not safe for concurrent use.
type spanReader struct {
	// nextRecord returns the next record, or nil at the end. Its errors are those of partitionlog.Read.
	nextRecord func() (*kgo.Record, error)
	close      func()
}

// errClosed ends the read of a spanReader.
var errClosed = errors.New("the reader has been closed")

// newSpanReader returns a reader that must be closed. It calls onRead with the number of offsets that it has read since
// the last call.
func newSpanReader(ctx context.Context, client *kgo.Client, span partitionlog.Span, onRead func(int64)) spanReader {
	var readErr error
	next, stop := iter.Pull(func(yield func(*kgo.Record) bool) {
		position := span.From
		readErr = partitionlog.Read(ctx, client, span, nil, func(rec *kgo.Record) error {
			onRead(rec.Offset + 1 - position)
			position = rec.Offset + 1
			if !yield(kafkaclient.CloneRecord(rec)) {
				return errClosed
			}

			return ctx.Err()
		})
		if readErr == nil {
			onRead(span.To - position)
		}
	})

	nextRecord := func() (*kgo.Record, error) {
		rec, _ := next()
		return rec, readErr
	}
	return spanReader{nextRecord: nextRecord, close: stop}
}

// listSpans returns the span of each partition of a topic, up to its last stable offset, which is before the first open
// transaction.
func listSpans(ctx context.Context, admin *kadm.Client, topic string) (map[int32]partitionlog.Span, error) {
	starts, ends, err := partitionlog.Bounds(ctx, admin, topic)
	if err != nil {
		return nil, err
	}

	out := map[int32]partitionlog.Span{}
	ends.Each(func(o kadm.ListedOffset) {
		start, _ := starts.Lookup(topic, o.Partition)
		out[o.Partition] = partitionlog.Span{Topic: topic, Partition: o.Partition, From: start.Offset, To: o.Offset}
	})
	if len(out) == 0 {
		return nil, fmt.Errorf("%w: there is no topic %s", event.ErrNotFound, topic)
	}

	return out, nil
}
