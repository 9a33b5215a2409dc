package merge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/foreigntopic"
)

const (
	// roundBytes is the size of the fetches of one round, as the brokers store the records. It is divided among the
	// partitions, but each gets at least minPartitionBytes. A broker exceeds the size to return a larger batch.
	roundBytes        = 512 << 10
	minPartitionBytes = 16 << 10
	// maxResponseBytes is high enough that the limits of the partitions are reached first. The embedded Kafka omits
	// the aborted transactions from a response that reaches its own limit.
	maxResponseBytes = 256 << 20
	// A partition is not fetched while it has lowWaterRecords unread records or lowWaterBytes in their values.
	lowWaterRecords = 500
	lowWaterBytes   = 256 << 10
	// idleWait is how long the brokers wait for records if the Reader has none.
	idleWait = 200 * time.Millisecond
	// roundTimeout limits a round.
	roundTimeout = 10 * time.Second
)

// The errors after which a Reader cannot continue without losing or repeating records.
var (
	// ErrReplaced means that the offsets belong to another topic.
	ErrReplaced = errors.New("the topic has been recreated or replaced")
	// ErrOutOfRange means that a partition does not contain the next offset, or has lost records before that offset.
	ErrOutOfRange = errors.New("records have expired before they were read, or the partition has lost records")
)

// Reader reads a topic. It is not safe for concurrent use.
type Reader struct {
	client     *kgo.Client
	topic      string
	topicID    [16]byte
	partitions []*partition
	round      int64
}

// NewReader returns a Reader that begins at the given positions, by partition. Further partitions begin at offset 0.
// The client must not be used for other fetches, because a broker answers the fetches of a connection one by one.
func NewReader(client *kgo.Client, topic string, topicID [16]byte, positions []foreigntopic.Position) *Reader {
	r := &Reader{client: client, topic: topic, topicID: topicID}
	for number, at := range positions {
		r.partitions = append(r.partitions, &partition{number: int32(number), next: at.Offset, epoch: at.Epoch})
	}

	return r
}

// Positions returns, for each partition, the position at which a new Reader would continue this Reader's sequence.
func (r *Reader) Positions() []foreigntopic.Position {
	positions := make([]foreigntopic.Position, len(r.partitions))
	for i, p := range r.partitions {
		positions[i] = p.position()
	}

	return positions
}

// Next returns the next record, or nil if Fetch must be called first.
func (r *Reader) Next() *kgo.Record { return takeOldest(r.partitions, r.round) }

// Fetch runs one round. If the Reader has no records, Fetch waits a moment for new ones. It may be called again after
// any error. Errors wrap ErrReplaced, ErrOutOfRange, event.ErrConfig or event.ErrUnavailable.
func (r *Reader) Fetch(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()

	topic, leaders, err := foreigntopic.DescribeWithLeaders(ctx, r.client, r.topic, foreigntopic.Read)
	if err != nil {
		return err
	}
	if topic.ID != r.topicID {
		return fmt.Errorf("read %s: %w", r.topic, ErrReplaced)
	}

	if err := r.follow(leaders); err != nil {
		return err
	}

	r.round++
	wait := idleWait
	byLeader := map[int32][]*partition{}
	for _, p := range r.partitions {
		if len(p.unread) > 0 {
			wait = 0
		}

		if p.needsRecords() {
			leader := leaders[p.number].ID
			byLeader[leader] = append(byLeader[leader], p)
		}
	}

	var fetches errgroup.Group
	for leader, partitions := range byLeader {
		fetches.Go(func() error { return r.fetchFrom(ctx, leader, partitions, wait) })
	}

	return fetches.Wait()
}

// follow adds new partitions, and notes the epoch of each partition's leader.
func (r *Reader) follow(leaders []foreigntopic.Leader) error {
	if len(leaders) < len(r.partitions) {
		return fmt.Errorf("%w: a broker has outdated metadata of %s", event.ErrUnavailable, r.topic)
	}

	for number, leader := range leaders {
		if number == len(r.partitions) {
			r.partitions = append(r.partitions, &partition{number: int32(number), epoch: foreigntopic.NoEpoch})
		}

		r.partitions[number].leaderEpoch = leader.Epoch
	}

	return nil
}

func (p *partition) needsRecords() bool {
	if len(p.unread) >= lowWaterRecords {
		return false
	}

	size := 0
	for _, unread := range p.unread {
		size += len(unread.record.Value)
	}

	return size < lowWaterBytes
}

// fetchFrom fetches partitions from their leader. It changes only these partitions.
func (r *Reader) fetchFrom(ctx context.Context, leader int32, partitions []*partition, wait time.Duration) error {
	if leader < 0 {
		return fmt.Errorf("%w: %s/%d has no leader", event.ErrUnavailable, r.topic, partitions[0].number)
	}

	if err := r.checkTruncation(ctx, leader, partitions); err != nil {
		return err
	}

	resp, err := r.request(partitions, wait).RequestWith(ctx, r.client.Broker(int(leader)))
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return fmt.Errorf("%w: fetch from %s: %w", event.ErrUnavailable, r.topic, err)
	}

	var errs []error
	responseHasBatches := false
	for _, topic := range resp.Topics { // There is none if the broker throttles this client.
		for i := range topic.Partitions {
			result := &topic.Partitions[i]
			// Until a response has a batch, the broker returns any batch, however large (KIP-74). So an empty result
			// means the end even before the last stable offset, as when compaction has removed the last records.
			responseHasBatches = responseHasBatches || len(result.RecordBatches) > 0
			errs = append(errs, r.accept(result, !responseHasBatches))
		}
	}

	return errors.Join(errs...)
}

func (r *Reader) request(partitions []*partition, wait time.Duration) *kmsg.FetchRequest {
	// Only the first partition with records can get a batch that exceeds its limit, so the partitions take turns.
	slices.SortStableFunc(partitions, func(a, b *partition) int { return cmp.Compare(a.servedIn, b.servedIn) })

	topic := kmsg.NewFetchRequestTopic()
	topic.Topic = r.topic
	topic.TopicID = r.topicID
	for _, p := range partitions {
		requested := kmsg.NewFetchRequestTopicPartition()
		requested.Partition = p.number
		requested.FetchOffset = p.next
		requested.CurrentLeaderEpoch = p.leaderEpoch
		requested.PartitionMaxBytes = int32(max(minPartitionBytes, roundBytes/len(r.partitions)))
		topic.Partitions = append(topic.Partitions, requested)
	}

	req := kmsg.NewPtrFetchRequest()
	req.MaxWaitMillis = int32(wait.Milliseconds())
	req.MinBytes = 1
	req.MaxBytes = maxResponseBytes
	req.IsolationLevel = 1 // read committed
	req.SessionEpoch = -1  // no fetch session
	req.Topics = []kmsg.FetchRequestTopic{topic}
	return req
}

// accept adds the result of a fetch to its partition. exhausted means that the broker has nothing more to return.
func (r *Reader) accept(result *kmsg.FetchResponseTopicPartition, exhausted bool) error {
	p := r.partitions[result.Partition]
	err := kerr.ErrorForCode(result.ErrorCode)
	if errors.Is(err, kerr.OffsetOutOfRange) {
		return fmt.Errorf("read %s/%d at offset %d: %w", r.topic, p.number, p.next, ErrOutOfRange)
	}
	if err != nil {
		return fmt.Errorf("%w: read %s/%d at offset %d: %w", event.ErrUnavailable, r.topic, p.number, p.next, err)
	}

	records, next := r.decodeBatches(p, result)
	if exhausted || next >= result.LastStableOffset {
		p.atEndIn = r.round
	}
	if next > p.next || p.atEndIn == r.round {
		p.servedIn = r.round
	}

	p.add(records, r.round, time.Now())
	p.next = next
	p.epoch = p.leaderEpoch
	return nil
}
