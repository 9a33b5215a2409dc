package replay

import (
	"cmp"
	"context"
	"fmt"
	"iter"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
)

// spanReader returns the committed records of a span one by one, and reports its progress. It is not safe for
// concurrent use.
type spanReader struct {
	// nextRecord returns the next record, or nil at the end. Its errors are those of partitionlog.Read.
	nextRecord func() (*kgo.Record, error)
	close      func()
}

// newSpanReader returns a reader that must be closed. It calls onRead with the number of offsets that it has read since
// the last call.
func newSpanReader(ctx context.Context, client *kgo.Client, span partitionlog.Span, onRead func(int64)) spanReader {
	next, stop := iter.Pull2(partitionlog.Records(ctx, client, span))
	position := span.From
	nextRecord := func() (*kgo.Record, error) {
		rec, err, more := next()
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}

		end := span.To
		if more {
			end = rec.Offset + 1
			rec = kafkaclient.CloneRecord(rec)
		}

		onRead(end - position)
		position = end
		return rec, nil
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
