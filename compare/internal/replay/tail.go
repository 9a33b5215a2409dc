package replay

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
)

// span is a range of offsets in one partition: from is inclusive, and to is exclusive.
type span struct {
	topic     string
	partition int32
	from, to  int64
}

// tail reads the committed records of a span in order. It buffers at most one fetch in addition to the current one.
// It is not safe for concurrent use.
type tail struct {
	span
	cl   *kafkaclient.Reader // nil if the span is empty
	it   *kgo.FetchesRecordIter
	next int64
	// read is called with the number of offsets that have been read since the last call.
	read func(n int64)
}

// stallTimeout is the time after which reading fails if the brokers send nothing. The client itself would retry
// forever.
const stallTimeout = 30 * time.Second

func newTail(opts []kgo.Opt, s span, read func(int64)) (*tail, error) {
	t := &tail{span: s, next: s.from, read: read}
	if s.from >= s.to {
		return t, nil
	}

	cl, err := kafkaclient.NewReader(opts,
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{s.topic: {s.partition: kgo.NewOffset().At(s.from)}}),
		kgo.KeepControlRecords(), // the last record may be a marker
		kgo.FetchMaxWait(250*time.Millisecond))
	if err != nil {
		return nil, fmt.Errorf("read %s/%d: %w", s.topic, s.partition, err)
	}

	t.cl = cl
	return t, nil
}

// record returns the next record, or nil at the end. Errors wrap event.ErrUnavailable, or are that of ctx.
func (t *tail) record(ctx context.Context) (*kgo.Record, error) {
	for t.next < t.to {
		for t.it == nil || t.it.Done() {
			waiting, cancel := context.WithTimeout(ctx, stallTimeout)
			fetches := t.cl.PollFetches(waiting)
			stalled := waiting.Err() != nil
			cancel()
			if err := ctx.Err(); err != nil {
				return nil, err
			}

			if stalled { // the records exist, so the brokers must be unreachable
				return nil, fmt.Errorf("%w: read %s/%d: the brokers sent nothing for %v",
					event.ErrUnavailable, t.topic, t.partition, stallTimeout)
			}

			var failed error
			fetches.EachError(func(_ string, _ int32, err error) { failed = errors.Join(failed, err) })
			if failed != nil {
				return nil, fmt.Errorf("%w: read %s/%d: %w", event.ErrUnavailable, t.topic, t.partition, failed)
			}

			t.it = fetches.RecordIter()
		}

		r := t.it.Next()
		if r.Offset >= t.to {
			t.read(t.to - t.next)
			t.next = t.to
			break
		}

		t.read(r.Offset + 1 - t.next)
		t.next = r.Offset + 1
		if !r.Attrs.IsControl() {
			return r, nil
		}
	}

	return nil, nil
}

func (t *tail) close() {
	if t.cl != nil {
		t.cl.Close()
	}
}

// bounds returns the span of each partition of a topic, up to its last stable offset, which is before the first open
// transaction.
func bounds(ctx context.Context, admin *kadm.Client, topic string) (map[int32]span, error) {
	unavailable := func(err error) error {
		return fmt.Errorf("%w: offsets of %s: %w", event.ErrUnavailable, topic, err)
	}

	starts, err := admin.ListStartOffsets(ctx, topic)
	if err != nil {
		return nil, unavailable(err)
	}

	ends, err := admin.ListCommittedOffsets(ctx, topic)
	if err != nil {
		return nil, unavailable(err)
	}

	if err := errors.Join(starts.Error(), ends.Error()); err != nil {
		return nil, unavailable(err)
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
