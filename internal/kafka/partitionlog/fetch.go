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
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

// A fetcher fetches one partition with requests of its own instead of the client's consumer, which allocates every
// record and every header before it returns them. Rebuilding a state from millions of records takes half the time this
// way, and no more memory than two responses and one decompressed batch.
type fetcher struct {
	client        *kgo.Client
	topic     string
	partition int32
	topicID        [16]byte
	leader    int32 // -1 while it is not known
}

const (
	// fetchBytes limits a response, in the size that the broker stores. A larger batch comes on its own.
	fetchBytes = 1 << 20
	// fetchWait is how long the broker waits for records.
	fetchWait = 250 * time.Millisecond
	// fetchRetryTimeout is how long a fetch is retried before the error is reported.
	fetchRetryTimeout = 10 * time.Second
)

// response has the batches of one fetch.
type response struct {
	batches []byte
	aborted []kmsg.FetchResponseTopicPartitionAbortedTransaction
	// next is the offset after the batches. stable is the end of what was committed or aborted when they were read.
	next, stable int64
	err          error
}

// run fetches the partition between two offsets, one response ahead of its reader, until ctx ends.
func (f *fetcher) run(ctx context.Context, from, to int64, out chan<- response) {
	defer close(out)
	for next := from; next < to; {
		r := f.fetch(ctx, next)
		next = r.next
		select {
		case out <- r:
		case <-ctx.Done():
			return
		}

		if r.err != nil {
			return
		}
	}
}

// fetch retries until it has an answer, or an error that will not go away.
func (f *fetcher) fetch(ctx context.Context, offset int64) response {
	began := time.Now()
	for attempt := 0; ; attempt++ {
		r, err := f.fetchOnce(ctx, offset)
		if err == nil {
			return r
		}

		known := new(kerr.Error)
		if errors.As(err, &known) && !known.Retriable || time.Since(began) > fetchRetryTimeout ||
			backoff.Wait(ctx, 10*time.Millisecond, time.Second, attempt) != nil {
			return response{next: offset, err: fmt.Errorf("%w: %w", event.ErrUnavailable, err)}
		}

		f.leader = -1
	}
}

func (f *fetcher) fetchOnce(ctx context.Context, offset int64) (r response, err error) {
	if f.leader < 0 {
		if err := f.findLeader(ctx); err != nil {
			return r, err
		}
	}

	req := kmsg.NewPtrFetchRequest()
	// The partition's limit is the smaller one: kfake omits the aborted transactions if a response reaches its own.
	req.MaxWaitMillis = int32(fetchWait.Milliseconds())
	req.MinBytes = 1
	req.MaxBytes = 2 * fetchBytes
	req.IsolationLevel, req.SessionEpoch = 1, -1 // read committed, without a session
	topic := kmsg.NewFetchRequestTopic()
	part := kmsg.NewFetchRequestTopicPartition()
	part.Partition = f.partition
	part.FetchOffset = offset
	part.PartitionMaxBytes = fetchBytes
	topic.Topic = f.topic
	topic.TopicID = f.topicID
	topic.Partitions = append(topic.Partitions, part)
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(ctx, f.client.Broker(int(f.leader)))
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return r, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return r, errors.New("the broker answered a fetch without its partition")
	}

	p := &resp.Topics[0].Partitions[0]
	if err := kerr.ErrorForCode(p.ErrorCode); errors.Is(err, kerr.OffsetOutOfRange) {
		return f.skipDeleted(ctx, offset, err)
	} else if err != nil {
		return r, err
	}

	r = response{batches: p.RecordBatches, aborted: p.AbortedTransactions, next: offset, stable: p.LastStableOffset}
	slices.SortFunc(r.aborted, func(a, b kmsg.FetchResponseTopicPartitionAbortedTransaction) int {
		return int(a.FirstOffset - b.FirstOffset)
	})
	r.next, err = nextOffset(r.batches, offset)
	return r, err
}

// skipDeleted continues at the beginning of the log if that is after the offset, because retention has deleted records.
func (f *fetcher) skipDeleted(ctx context.Context, offset int64, refused error) (response, error) {
	starts, err := Starts(ctx, kadm.NewClient(f.client), f.partition, f.topic)
	if err != nil {
		return response{}, err
	}
	if starts[f.topic] <= offset {
		return response{}, refused
	}

	return response{next: starts[f.topic]}, nil
}

// findLeader asks for the partition's leader and the topic's ID.
func (f *fetcher) findLeader(ctx context.Context) error {
	topics, err := kadm.NewClient(f.client).ListTopics(ctx, f.topic)
	if err != nil {
		return err
	}

	t := topics[f.topic]
	if t.Err != nil {
		return t.Err
	}

	p, ok := t.Partitions[f.partition]
	if !ok {
		return kerr.UnknownTopicOrPartition
	}
	if p.Err != nil {
		return p.Err
	}

	f.topicID, f.leader = t.ID, p.Leader
	return nil
}
