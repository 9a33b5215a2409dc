package partitionlog

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/commandbatch"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
)

const (
	// portionBytes is the memory of the records from which a detour hands them over.
	portionBytes = 4 << 20
	// maxHold is how long the consumer is not polled while a detour waits for the broker.
	maxHold = 250 * time.Millisecond
	// failurePause keeps a detour that makes no progress from being repeated at once.
	failurePause = 250 * time.Millisecond
)

// ExpiredError is the error of a poll for offsets that were deleted before they were read. The next poll continues
// after them.
type ExpiredError struct{ Span Span }

func (e *ExpiredError) Error() string {
	return fmt.Sprintf("the records of %v were deleted before they were read", e.Span)
}

// Unwrap returns the error that a consumer gets if it may not skip such offsets.
func (e *ExpiredError) Unwrap() error { return kerr.OffsetOutOfRange }

// A detour reads one fetch response of a partition outside the consumer. It has a goroutine, so that a broker that does
// not respond delays no other partition. It hands the records over in portions, so that a batch can have any size.
type detour struct {
	position *position
	// from is the offset at which the detour has begun.
	from     int64
	began    time.Time
	cancel   context.CancelFunc
	portions chan *portion
	// current is the portion that the polls are taking, or nil.
	current *portion
}

// portion contains some records of a detour, including the markers.
type portion struct {
	records       []*kgo.Record
	highWatermark int64
	// The following fields are set only in the last portion. end is the offset up to which the detour has read.
	isLast    bool
	end       kgo.EpochOffset
	isDeleted bool
	err       error
}

// isReady reports whether a portion can be taken. d may be nil.
func (d *detour) isReady() bool { return d != nil && (d.current != nil || len(d.portions) > 0) }

// holdsConsumer reports whether the consumer should not be polled now, and how long to wait for the detour instead. A
// poll could return further records of the partition, and the consumer would then have to seek. d may be nil.
func (d *detour) holdsConsumer() (wait time.Duration, holds bool) {
	if d == nil || d.position.consumerAt == mustSeek {
		return 0, false
	}
	if d.isReady() {
		return 0, true
	}

	wait = maxHold - time.Since(d.began)
	return wait, wait > 0
}

// enqueueLocked requests a detour. The arguments are the fields of position.
func (p *Poller) enqueueLocked(pos *position, consumerAt int64, discarded int) {
	if !pos.isQueued {
		p.queue = append(p.queue, pos)
	}

	pos.isQueued = true
	pos.consumerAt = consumerAt
	pos.discarded = discarded
}

// dequeueLocked ends the position's detour, or withdraws the request for it.
func (p *Poller) dequeueLocked(pos *position) {
	if p.detour != nil && p.detour.position == pos {
		p.detour.cancel()
		p.detour = nil
	}

	pos.isQueued = false
	p.queue = slices.DeleteFunc(p.queue, func(queued *position) bool { return queued == pos })
}

// beginDetourLocked begins the next detour, unless one is running.
func (p *Poller) beginDetourLocked() {
	if p.detour != nil || len(p.queue) == 0 {
		return
	}

	pos := p.queue[0]
	ctx, cancel := context.WithCancel(context.Background())
	d := &detour{
		position: pos,
		from:     pos.next.Offset,
		began:    time.Now(),
		cancel:   cancel,
		portions: make(chan *portion, 1),
	}
	p.detour = d
	handOver := func(next *portion) error {
		select {
		case d.portions <- next:
		case <-ctx.Done():
			return ctx.Err()
		}

		p.mu.Lock()
		defer p.mu.Unlock()
		p.wake()
		return nil
	}
	start := *pos
	client, err := p.directClientLocked()
	p.running.Go(func() {
		last := &portion{err: err}
		if err == nil {
			last = p.readDirectly(ctx, client, &start, handOver)
		}
		if last.end.Offset <= start.next.Offset {
			_ = backoff.Sleep(ctx, failurePause)
		}

		last.isLast = true
		_ = handOver(last) // it fails only if nobody waits for the portion
	})
}

// directClientLocked returns the client for detours.
func (p *Poller) directClientLocked() (_ *kgo.Client, err error) {
	if p.direct == nil {
		p.direct, err = kafkaclient.New(p.cfg.Kafka...)
	}

	return p.direct, err
}

// closeUnusedClient closes the client for detours, unless one is running.
func (p *Poller) closeUnusedClient() {
	p.mu.Lock()
	client := p.direct
	isUnused := client != nil && p.detour == nil
	if isUnused {
		p.direct = nil
	}
	p.mu.Unlock()

	if isUnused {
		client.Close()
	}
}

// errOtherTopic ends a detour. The consumer reports that its topic is gone.
var errOtherTopic = errors.New("the topic has been deleted and created again")

// readDirectly reads one response from a position on. It passes all portions but the last to handOver, and returns that
// one.
func (p *Poller) readDirectly(
	ctx context.Context, client *kgo.Client, pos *position, handOver func(*portion) error,
) *portion {
	span := Span{Topic: pos.topic, Partition: pos.number, From: pos.next.Offset, To: math.MaxInt64}
	if pos.consumerAt > span.From {
		span.To = pos.consumerAt
	}

	source := newFetcher(client, span)
	source.lastEpoch = pos.next.Epoch
	fetched := source.fetch(ctx, span.From)
	hasTopicID := pos.topicID != [16]byte{}
	switch {
	case fetched.err != nil:
		return &portion{err: fetched.err}
	case hasTopicID && source.topicID != pos.topicID:
		return &portion{err: errOtherTopic}
	case fetched.isDeleted:
		return &portion{end: kgo.EpochOffset{Epoch: unknownEpoch, Offset: fetched.next}, isDeleted: true}
	case !pos.isFetched: // only the consumer knows whether this is still its topic
		return &portion{}
	}

	if fetched.hasHoles && !mayBeCompacted(span.Topic) {
		p.cfg.Log.Error("records are missing within the log; check that the topic is not compacted",
			"topic", span.Topic, "partition", span.Partition, "firstOffset", span.From, "lastOffset", fetched.next-1)
	}

	records := newDecoder(span)
	records.decompress = client.OptValue(kgo.WithDecompressor).(kgo.Decompressor) // it has the consumer's limit
	records.includesMarkers = true
	records.maxCommand = p.cfg.MaxCommand
	return decodePortions(ctx, records, span, fetched, handOver)
}

// decodePortions is the part of readDirectly that decodes the records of a span from a response.
func decodePortions(
	ctx context.Context, records *decoder, span Span, fetched response, handOver func(*portion) error,
) *portion {
	records.batch.PartitionLeaderEpoch = unknownEpoch // a damaged response has no batch
	current := &portion{highWatermark: fetched.highWatermark}
	var size commandbatch.Size
	err := records.decodeResponse(fetched, func(rec *kgo.Record) error {
		switch {
		case rec.Offset < span.From:
			return ctx.Err()
		case rec.Offset >= span.To:
			return errMatch
		}

		current.records = append(current.records, kafkaclient.CloneRecord(rec))
		size.Records++
		size.Bytes += kafkaclient.ContentSize(rec)
		size.Headers += len(rec.Headers)
		for i := range rec.Headers {
			size.Bytes += len(rec.Headers[i].Key)
		}

		if size.Memory() < portionBytes {
			return nil
		}

		full := current
		current = &portion{highWatermark: fetched.highWatermark}
		size = commandbatch.Size{}
		return handOver(full)
	})
	if err != nil && !errors.Is(err, errMatch) {
		current.err = err
		return current
	}

	current.end = kgo.EpochOffset{Epoch: records.batch.PartitionLeaderEpoch, Offset: min(fetched.next, span.To)}
	return current
}

// takeDetourLocked returns at most maxRecords of the detour's next records, if it has any. 0 means no limit.
func (p *Poller) takeDetourLocked(maxRecords int) kgo.Fetches {
	d := p.detour
	if !d.isReady() {
		return nil
	}

	pos := d.position
	if p.isPaused(pos.topicPartition) {
		p.rejoinLocked(pos) // when it is resumed, the consumer causes the detour again
		return nil
	}

	if d.current == nil {
		d.current = <-d.portions
	}

	taken := d.current
	count := len(taken.records)
	if maxRecords > 0 {
		count = min(count, maxRecords)
	}

	fetched := kgo.FetchPartition{
		Partition:     pos.number,
		HighWatermark: taken.highWatermark,
		Records:       slices.Clip(taken.records[:count]),
	}
	taken.records = taken.records[count:]
	pos.pass(fetched.Records)
	pos.discarded -= count
	if pos.discarded < 0 && pos.consumerAt != mustSeek {
		p.cfg.Log.Warn("the Kafka client has not returned some records, so they are read directly",
			"topic", pos.topic, "partition", pos.number, "offset", d.from)
		pos.consumerAt = mustSeek
	}

	if len(taken.records) == 0 {
		d.current = nil
		if taken.isLast {
			fetched.Err = p.endDetourLocked(d, taken)
		}
	}

	if count == 0 && fetched.Err == nil {
		return nil
	}

	topic := kgo.FetchTopic{Topic: pos.topic, TopicID: pos.topicID, Partitions: []kgo.FetchPartition{fetched}}
	return kgo.Fetches{{Topics: []kgo.FetchTopic{topic}}}
}

// endDetourLocked moves the position to the end of its detour. It returns an ExpiredError, or nil.
func (p *Poller) endDetourLocked(d *detour, last *portion) (expired error) {
	pos := d.position
	if last.err != nil {
		p.cfg.Log.Warn("cannot read records directly; trying again",
			"topic", pos.topic, "partition", pos.number, "offset", pos.next.Offset, "error", last.err)
	}

	if last.isDeleted && !pos.isAtStart {
		expired = &ExpiredError{Span{Topic: pos.topic, Partition: pos.number, From: d.from, To: last.end.Offset}}
	}

	if last.end.Offset > pos.next.Offset {
		pos.next = last.end
		pos.isAtStart = false
	}

	if last.end.Offset > d.from && pos.next.Offset < pos.consumerAt {
		d.cancel()
		p.detour = nil // the position stays first in the queue
	} else {
		p.rejoinLocked(pos)
	}

	return expired
}

// rejoinLocked lets the consumer continue at the position.
func (p *Poller) rejoinLocked(pos *position) {
	p.dequeueLocked(pos)
	if pos.consumerAt != pos.next.Offset {
		p.consumer.SetOffsets(map[string]map[int32]kgo.EpochOffset{pos.topic: {pos.number: pos.next}})
	}
}
