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

// A fetcher reads one partition with raw fetch requests. The client's consumer would allocate every record and every
// header before it returns them. With raw requests, rebuilding a state from millions of records takes half the time,
// and needs no more memory than two responses and one decompressed batch.
type fetcher struct {
	client    *kgo.Client
	topic     string
	partition int32
	topicID   [16]byte
	leader    int32 // -1 while it is not known
}

const (
	// fetchBytes limits the size of a response, measured as the broker stores the batches. A larger batch is returned
	// alone.
	fetchBytes = 1 << 20
	// fetchWait is how long the broker waits for records.
	fetchWait = 250 * time.Millisecond
	// fetchRetryTimeout is how long a fetch is retried before the error is reported.
	fetchRetryTimeout = 10 * time.Second
)

// response contains the batches of one fetch.
type response struct {
	batches []byte
	aborted []kmsg.FetchResponseTopicPartitionAbortedTransaction
	// next is the offset after the batches.
	next int64
	// stable is the last stable offset at the time of the fetch. All transactions before it have ended.
	stable int64
	err    error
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

// fetch retries until it has a response, the error is permanent, or fetchRetryTimeout has passed.
func (f *fetcher) fetch(ctx context.Context, offset int64) response {
	began := time.Now()
	for attempt := 0; ; attempt++ {
		r, err := f.fetchOnce(ctx, offset)
		if err == nil {
			return r
		}

		kafkaErr, isKafkaErr := errors.AsType[*kerr.Error](err)
		permanent := isKafkaErr && !kafkaErr.Retriable
		giveUp := permanent || time.Since(began) > fetchRetryTimeout
		if giveUp || backoff.Wait(ctx, 10*time.Millisecond, time.Second, attempt) != nil {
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
	req.MaxWaitMillis = int32(fetchWait.Milliseconds())
	req.MinBytes = 1
	// The partition's limit must be reached first: kfake omits the aborted transactions if a response reaches MaxBytes.
	req.MaxBytes = 2 * fetchBytes
	req.IsolationLevel = 1 // read committed
	req.SessionEpoch = -1  // no fetch session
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
	if err != nil {
		return r, err
	}

	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return r, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return r, errors.New("the broker's fetch response does not contain the partition")
	}

	p := &resp.Topics[0].Partitions[0]
	err = kerr.ErrorForCode(p.ErrorCode)
	if errors.Is(err, kerr.OffsetOutOfRange) {
		return f.skipDeleted(ctx, offset, err)
	}
	if err != nil {
		return r, err
	}

	r = response{batches: p.RecordBatches, aborted: p.AbortedTransactions, next: offset, stable: p.LastStableOffset}
	slices.SortFunc(r.aborted, func(a, b kmsg.FetchResponseTopicPartitionAbortedTransaction) int {
		return int(a.FirstOffset - b.FirstOffset)
	})
	r.next, err = nextOffset(r.batches, offset)
	return r, err
}

// skipDeleted continues at the start of the log if retention has deleted the record at offset. Otherwise it returns
// outOfRange.
func (f *fetcher) skipDeleted(ctx context.Context, offset int64, outOfRange error) (response, error) {
	starts, err := Starts(ctx, kadm.NewClient(f.client), f.partition, f.topic)
	if err != nil {
		return response{}, err
	}
	if starts[f.topic] <= offset {
		return response{}, outOfRange
	}

	return response{next: starts[f.topic]}, nil
}

// findLeader looks up the partition's leader and the topic's ID.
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

	f.topicID = t.ID
	f.leader = p.Leader
	return nil
}
