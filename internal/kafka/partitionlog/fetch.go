package partitionlog

import (
	"bytes"
	"context"
	"encoding/binary"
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
	leader    int32 // the ID of the partition's leader, or unknownLeader
	// leaderEpoch makes a former leader reject the fetch. Otherwise it would respond as a follower, which can lag.
	leaderEpoch int32
	// uncommitted makes the responses include open transactions.
	uncommitted bool
	// lastEpoch is the leader epoch of the record before the fetched offset, or unknownEpoch. With it, a fetch fails if
	// the log has lost that record (KIP-320).
	lastEpoch int32
	// damaged is the last batch that did not match its checksum.
	damaged []byte
}

func newFetcher(client *kgo.Client, span Span) *fetcher {
	return &fetcher{
		client:    client,
		topic:     span.Topic,
		partition: span.Partition,
		leader:    unknownLeader,
		lastEpoch: unknownEpoch,
	}
}

const (
	// fetchBytes limits the size of a response, measured as the broker stores the batches. A larger batch is returned
	// alone.
	fetchBytes = 1 << 20
	// minIdlePause and maxIdlePause limit the pause after a response without records.
	minIdlePause = 2 * time.Millisecond
	maxIdlePause = 100 * time.Millisecond
	// fetchRetryTimeout is how long a fetch is retried before the error is reported.
	fetchRetryTimeout = 10 * time.Second
)

// unknownLeader is the value of fetcher.leader until the leader has been looked up.
const unknownLeader = -1

// unknownEpoch stands for a leader epoch that is not known.
const unknownEpoch = -1

// response contains the batches of one fetch.
type response struct {
	batches []byte
	// aborted lists the aborted transactions among the batches, ordered by their first offset.
	aborted []kmsg.FetchResponseTopicPartitionAbortedTransaction
	// from is the offset that was fetched, and next is the offset after the batches.
	from, next int64
	// Instead of batches, a response can say that the offsets [from, next) have been deleted, or are in a batch that
	// does not match its checksum.
	isDeleted, isDamaged bool
	// hasHoles is true if one of the offsets [from, next) has no record, not even an aborted one.
	hasHoles bool
	// stable is the last stable offset at the time of the fetch. All transactions before it have ended.
	stable        int64
	highWatermark int64
	err           error
}

// run fetches the offsets [from, to), and sends the responses to out. It fetches the next response while the receiver
// decodes the previous one. It closes out when it is done, after an error, or when ctx ends.
func (f *fetcher) run(ctx context.Context, from, to int64, out chan<- response) {
	defer close(out)
	emptyResponses := 0
	for next := from; next < to; {
		fetched := f.fetch(ctx, next)
		select {
		case out <- fetched:
		case <-ctx.Done():
			return
		}

		if fetched.err != nil {
			return
		}

		if fetched.next > next {
			next = fetched.next
			emptyResponses = 0
			continue
		}

		if backoff.Wait(ctx, minIdlePause, maxIdlePause, emptyResponses) != nil {
			return
		}

		emptyResponses++
	}
}

// fetch retries until it has a response, the error is permanent, or fetchRetryTimeout has passed.
func (f *fetcher) fetch(ctx context.Context, offset int64) response {
	began := time.Now()
	for attempt := 0; ; attempt++ {
		fetched, err := f.fetchOnce(ctx, offset)
		if err == nil {
			return fetched
		}

		kafkaErr, isKafkaErr := errors.AsType[*kerr.Error](err)
		permanent := isKafkaErr && !kafkaErr.Retriable
		giveUp := permanent || time.Since(began) > fetchRetryTimeout
		if giveUp || backoff.Wait(ctx, 10*time.Millisecond, time.Second, attempt) != nil {
			return response{next: offset, err: fmt.Errorf("%w: %w", event.ErrUnavailable, err)}
		}

		f.leader = unknownLeader // the leader may have changed
	}
}

// fetchOnce sends one fetch request to the partition's leader.
func (f *fetcher) fetchOnce(ctx context.Context, offset int64) (fetched response, err error) {
	if f.leader < 0 {
		if err := f.findLeader(ctx); err != nil {
			return fetched, err
		}
	}

	req := kmsg.NewPtrFetchRequest()
	// A broker handles the requests of a connection in order. If it waited for records, a partition with an open
	// transaction would delay all other readers that share the client.
	req.MaxWaitMillis = 0
	req.MinBytes = 1
	// The partition's limit must be reached first, because kfake, the embedded Kafka, omits the aborted transactions if
	// a response reaches MaxBytes.
	req.MaxBytes = 2 * fetchBytes
	req.SessionEpoch = -1 // no fetch session
	if !f.uncommitted {
		req.IsolationLevel = 1 // read committed
	}

	topic := kmsg.NewFetchRequestTopic()
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.Partition = f.partition
	partition.CurrentLeaderEpoch = f.leaderEpoch
	partition.LastFetchedEpoch = f.lastEpoch
	partition.FetchOffset = offset
	partition.PartitionMaxBytes = fetchBytes
	topic.Topic = f.topic
	topic.TopicID = f.topicID
	topic.Partitions = append(topic.Partitions, partition)
	req.Topics = append(req.Topics, topic)

	resp, err := req.RequestWith(ctx, f.client.Broker(int(f.leader)))
	if err != nil {
		return fetched, err
	}

	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return fetched, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return fetched, errors.New("the broker's fetch response does not contain the partition")
	}

	result := &resp.Topics[0].Partitions[0]
	err = kerr.ErrorForCode(result.ErrorCode)
	if errors.Is(err, kerr.OffsetOutOfRange) {
		return f.skipDeleted(ctx, offset, err)
	}
	if err != nil {
		return fetched, err
	}

	if result.DivergingEpoch.EndOffset >= 0 {
		return fetched, fmt.Errorf("the log has lost the records from offset %d on: %w",
			result.DivergingEpoch.EndOffset, kerr.OffsetOutOfRange)
	}

	fetched = response{
		aborted:       result.AbortedTransactions,
		from:          offset,
		next:          offset,
		stable:        result.LastStableOffset,
		highWatermark: result.HighWatermark,
	}
	slices.SortFunc(fetched.aborted, func(a, b kmsg.FetchResponseTopicPartitionAbortedTransaction) int {
		return int(a.FirstOffset - b.FirstOffset)
	})
	err = f.addBatches(&fetched, result.RecordBatches)
	return fetched, err
}

// addBatches adds the complete batches to a response, up to the first one that is damaged.
func (f *fetcher) addBatches(fetched *response, batches []byte) error {
	for remaining := batches; ; {
		batch, rest, err := firstBatch(remaining)
		if batch == nil || err != nil {
			return err
		}

		if !isIntact(batch) && fetched.next > fetched.from {
			return nil // the next response begins with this batch
		}
		if !isIntact(batch) {
			return f.markDamaged(fetched, batch, rest)
		}

		first, end := offsetsOf(batch)
		count := int64(binary.BigEndian.Uint32(batch[recordCountAt:]))
		fetched.hasHoles = fetched.hasHoles || first > fetched.next || count < end-first
		fetched.next = max(fetched.next, end)
		fetched.batches = batches[:len(batches)-len(rest)]
		remaining = rest
	}
}

// markDamaged makes a response stand for a damaged batch, which rest follows. The damage may have happened in transit,
// so markDamaged fails unless the previous attempt has returned the same bytes.
func (f *fetcher) markDamaged(fetched *response, batch, rest []byte) error {
	if !bytes.Equal(batch, f.damaged) {
		f.damaged = batch
		return fmt.Errorf("the batch at offset %d does not match its checksum", fetched.from)
	}

	// The header may be damaged, too, and must not claim the offsets of later batches.
	_, end := offsetsOf(batch)
	if len(rest) >= headerBytes {
		end, _ = offsetsOf(rest)
	}

	fetched.isDamaged = true
	fetched.next = max(fetched.from+1, min(end, fetched.highWatermark))
	return nil
}

// skipDeleted continues at the start of the log if retention has deleted the record at offset. Otherwise it returns
// outOfRangeErr.
func (f *fetcher) skipDeleted(ctx context.Context, offset int64, outOfRangeErr error) (response, error) {
	starts, err := Starts(ctx, kadm.NewClient(f.client), f.partition, f.topic)
	if err != nil {
		return response{}, err
	}
	if starts[f.topic] <= offset {
		return response{}, outOfRangeErr
	}

	return response{from: offset, next: starts[f.topic], isDeleted: true}, nil
}

// findLeader looks up the partition's leader, its epoch and the topic's ID.
func (f *fetcher) findLeader(ctx context.Context) error {
	topics, err := kadm.NewClient(f.client).ListTopics(ctx, f.topic)
	if err != nil {
		return err
	}

	topic := topics[f.topic]
	if topic.Err != nil {
		return topic.Err
	}

	partition, ok := topic.Partitions[f.partition]
	if !ok {
		return kerr.UnknownTopicOrPartition
	}
	if partition.Err != nil {
		return partition.Err
	}

	f.topicID = topic.ID
	f.leader = partition.Leader
	f.leaderEpoch = partition.LeaderEpoch
	return nil
}
