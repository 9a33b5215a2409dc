package partitionlog

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/commandbatch"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
)

// PollerConfig configures a [Poller].
type PollerConfig struct {
	// Kafka contains the options for reaching the brokers. Consumer contains the further options of the consumer, such
	// as its topics. Each partition must begin at an exact offset, or at the start of its log.
	Kafka, Consumer []kgo.Opt
	// KeepMarkers makes polls return control records, too.
	KeepMarkers bool
	// MaxCommand is the size of the largest command in bytes, if the consumer reads commands topics. Otherwise it is 0.
	MaxCommand int
	Log        *slog.Logger
}

// Poller is a Kafka consumer of committed records that cannot skip a record.
//
// It does not trust the Kafka client, which drops aborted records without a trace, and could drop others in the same
// way. It passes on the client's records only while their offsets are consecutive, counting the control records. It
// reads the partition directly, like [Read], and so with the headers of the batches before it:
//
//   - from a gap in the offsets. Usually the gap has only aborted records.
//   - from a batch of commands that the client does not decode, because it is large or damaged.
//   - if the client returns nothing although the log has more records (idle.go).
//
// That is called a detour (detour.go). If the records have been deleted, a poll returns an [ExpiredError]. If the
// client goes back, because the log has lost data, its records are passed on.
//
// Only one goroutine may poll. The other methods are safe for concurrent use.
type Poller struct {
	cfg      PollerConfig
	consumer *kafkaclient.Reader
	// wholeTopics are the topics of which the consumer reads all partitions, without a group.
	wholeTopics []string
	// stop ends the check of idle partitions. running waits for it, and for detours.
	stop    context.CancelFunc
	running sync.WaitGroup
	// polledLast is true if the last call of Wait has polled the consumer.
	polledLast bool

	mu        sync.Mutex
	positions map[topicPartition]*position
	// queue contains the positions that need a detour. There is one detour at a time, because decompressing a batch can
	// take more than 100 MiB. detour is that of the first position, or nil if it has not begun.
	queue  []*position
	detour *detour
	// direct is the client for detours, which would otherwise have to wait for the consumer's fetches. It is nil unless
	// there has been a detour recently, because managed brokers limit the number of connections.
	direct *kgo.Client
	// wake ends the current wait.
	wake context.CancelFunc
}

type topicPartition struct {
	topic  string
	number int32
}

// position is how far the polls have got in a partition.
type position struct {
	topicPartition
	// next is the first offset that has been neither returned nor proved to have nothing to return. Its epoch is that
	// of the offset before it.
	next kgo.EpochOffset
	// isAtStart is true if next stands for the start of the log, wherever that is.
	isAtStart bool
	// isFetched is true once the consumer has fetched from the partition, and topicID is then the ID of its topic.
	isFetched bool
	topicID   [16]byte
	// lastCheck is the result of the last check of idle partitions.
	lastCheck idleCheck

	// isQueued is true while the position is in Poller.queue. The consumer's records are then discarded, and the
	// following fields are valid.
	isQueued bool
	// consumerAt is the offset at which the consumer continues, or mustSeek.
	consumerAt int64
	// discarded is the number of the consumer's records before consumerAt that detours have not returned yet.
	discarded int
}

// mustSeek is the value of position.consumerAt if the consumer has to be moved after the detour.
const mustSeek = -1

// NewPoller creates the consumer, and returns a Poller that must be closed. A member of a group must call Start and
// Forget when its partitions change.
func NewPoller(cfg PollerConfig) (*Poller, error) {
	options := append(slices.Clip(cfg.Consumer), kgo.KeepControlRecords())
	if cfg.MaxCommand > 0 {
		options = slices.Concat(commandbatch.ClientOptions(), options)
	}

	consumer, err := kafkaclient.NewReader(cfg.Kafka, options...)
	if err != nil {
		return nil, err
	}

	ctx, stop := context.WithCancel(context.Background())
	p := &Poller{
		cfg:       cfg,
		consumer:  consumer,
		stop:      stop,
		positions: map[topicPartition]*position{},
		wake:      func() {},
	}
	if consumer.OptValue(kgo.ConsumerGroup) == "" {
		p.wholeTopics = consumer.OptValue(kgo.ConsumeTopics).([]string)
	}

	p.Start(consumer.OptValue(kgo.ConsumePartitions).(map[string]map[int32]kgo.Offset))
	p.running.Go(func() { p.watchIdle(ctx) })
	return p, nil
}

// Client returns the consumer, for pausing partitions and for other requests. Callers must not poll it, or seek.
func (p *Poller) Client() *kgo.Client { return p.consumer.Client }

// Close closes the clients.
func (p *Poller) Close() {
	p.stop()
	p.mu.Lock()
	for key := range p.positions {
		p.forgetLocked(key)
	}
	p.mu.Unlock()

	p.closeUnusedClient()
	p.consumer.Close()
	p.running.Wait()
}

// Start tells the Poller at which offsets the consumer begins to read partitions.
func (p *Poller) Start(offsets map[string]map[int32]kgo.Offset) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for topic, partitions := range offsets {
		for number, offset := range partitions {
			p.startLocked(topicPartition{topic, number}, offset.EpochOffset())
		}
	}
}

// startLocked replaces the position of a partition. A negative offset means the start of the log.
func (p *Poller) startLocked(key topicPartition, at kgo.EpochOffset) *position {
	p.forgetLocked(key)
	pos := &position{topicPartition: key, next: at}
	if at.Offset < 0 {
		pos.next = kgo.EpochOffset{Epoch: unknownEpoch}
		pos.isAtStart = true
	}

	p.positions[key] = pos
	return pos
}

// positionLocked returns the position of a partition. One that is not known yet is read from the start of its log.
func (p *Poller) positionLocked(key topicPartition) *position {
	if pos := p.positions[key]; pos != nil {
		return pos
	}

	return p.startLocked(key, kgo.NewOffset().AtStart().EpochOffset())
}

// Forget tells the Poller that the consumer no longer reads partitions. No later call of Take returns their records.
func (p *Poller) Forget(partitions map[string][]int32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for topic, numbers := range partitions {
		for _, number := range numbers {
			p.forgetLocked(topicPartition{topic, number})
		}
	}
}

func (p *Poller) forgetLocked(key topicPartition) {
	if pos := p.positions[key]; pos != nil {
		p.dequeueLocked(pos)
		delete(p.positions, key)
	}
}

// Seek makes the next polls begin at other offsets. Only the goroutine that polls may call it.
func (p *Poller) Seek(offsets map[string]map[int32]kgo.EpochOffset) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for topic, partitions := range offsets {
		for number, offset := range partitions {
			p.startLocked(topicPartition{topic, number}, offset)
		}
	}

	p.consumer.SetOffsets(offsets)
}

// Poll is like kgo.Client.PollRecords, but may return nothing before ctx has ended.
func (p *Poller) Poll(ctx context.Context, maxRecords int) kgo.Fetches {
	return p.Take(p.Wait(ctx, maxRecords))
}

// Polled is the result of Poller.Wait.
type Polled struct {
	fetches    kgo.Fetches
	maxRecords int
}

// Wait is the first half of Poll, and Take must follow it. A detour does not block rebalances, as a poll of the
// consumer can. So a member of a group calls Take under the same lock as Forget, to know that it owns the partitions.
func (p *Poller) Wait(ctx context.Context, maxRecords int) Polled {
	waiting, wake := context.WithCancel(ctx)
	defer wake()
	p.mu.Lock()
	p.wake = wake
	p.beginDetourLocked()
	isReady := p.detour.isReady()
	holdFor, isHolding := p.detour.holdsConsumer()
	p.mu.Unlock()

	polled := Polled{maxRecords: maxRecords}
	isDetoursTurn := ctx.Err() == nil && (isHolding || (isReady && p.polledLast))
	p.polledLast = !isDetoursTurn
	switch {
	case isDetoursTurn:
		_ = backoff.Sleep(waiting, holdFor)
	case isReady && ctx.Err() == nil:
		polled.fetches = p.consumer.PollRecords(nil, maxRecords) //nolint:staticcheck // nil means not to wait
	default:
		polled.fetches = p.consumer.PollRecords(waiting, maxRecords)
		if errors.Is(polled.fetches.Err0(), context.Canceled) && !errors.Is(ctx.Err(), context.Canceled) {
			polled.fetches = nil // the wait was ended by wake
		}
	}

	return polled
}

// Take is the second half of Poll. It does not wait.
func (p *Poller) Take(polled Polled) kgo.Fetches {
	p.mu.Lock()
	defer p.mu.Unlock()
	fetches := filter(polled.fetches, p.checkLocked)
	if len(fetches) == 0 {
		fetches = p.takeDetourLocked(polled.maxRecords)
	}

	p.beginDetourLocked() // it reads while the caller processes the records
	if p.cfg.KeepMarkers {
		return fetches
	}

	return filter(fetches, func(_ *kgo.FetchTopic, fetched *kgo.FetchPartition) {
		fetched.Records = slices.DeleteFunc(fetched.Records, isMarker)
	})
}

func isMarker(rec *kgo.Record) bool { return rec.Attrs.IsControl() }

// filter lets edit change each partition of a poll, and removes those that then have neither records nor an error.
func filter(fetches kgo.Fetches, edit func(*kgo.FetchTopic, *kgo.FetchPartition)) kgo.Fetches {
	for i := range fetches {
		fetch := &fetches[i]
		for j := range fetch.Topics {
			topic := &fetch.Topics[j]
			for k := range topic.Partitions {
				edit(topic, &topic.Partitions[k])
			}

			topic.Partitions = slices.DeleteFunc(topic.Partitions, func(fetched kgo.FetchPartition) bool {
				return len(fetched.Records) == 0 && fetched.Err == nil
			})
		}

		fetch.Topics = slices.DeleteFunc(fetch.Topics, func(t kgo.FetchTopic) bool { return len(t.Partitions) == 0 })
	}

	return slices.DeleteFunc(fetches, func(fetch kgo.Fetch) bool { return len(fetch.Topics) == 0 })
}

// checkLocked removes the records and errors that a detour replaces from the consumer's result for a partition.
func (p *Poller) checkLocked(topic *kgo.FetchTopic, fetched *kgo.FetchPartition) {
	key := topicPartition{topic.Topic, fetched.Partition}
	pos := p.positions[key]
	if _, isDataLoss := errors.AsType[*kgo.ErrDataLoss](fetched.Err); isDataLoss {
		if pos != nil { // the consumer has gone back by itself
			p.dequeueLocked(pos)
			pos.next.Epoch = unknownEpoch
		}

		return
	}

	_, isFromBroker := errors.AsType[*kerr.Error](fetched.Err)
	isUndecoded := p.cfg.MaxCommand > 0 && pos != nil && fetched.Err != nil && !isFromBroker
	if len(fetched.Records) == 0 && !isUndecoded {
		return
	}

	pos = p.positionLocked(key)
	pos.isFetched = true
	pos.topicID = topic.TopicID
	if pos.isQueued {
		fetched.Records = nil
		pos.consumerAt = mustSeek
	} else {
		fetched.Records = p.acceptLocked(pos, fetched.Records)
	}

	if isUndecoded {
		fetched.Err = nil
		p.enqueueLocked(pos, mustSeek, 0)
	}
}

// acceptLocked returns the records before the first gap, and requests a detour for the others.
func (p *Poller) acceptLocked(pos *position, records []*kgo.Record) []*kgo.Record {
	if len(records) == 0 {
		return nil
	}

	first := min(pos.next.Offset, records[0].Offset)
	count := 0
	for count < len(records) && records[count].Offset == first+int64(count) {
		count++
	}

	pos.pass(records[:count])
	if count < len(records) {
		p.enqueueLocked(pos, records[len(records)-1].Offset+1, len(records)-count)
	}

	return records[:count]
}

// pass moves the position behind the records.
func (pos *position) pass(records []*kgo.Record) {
	if len(records) > 0 {
		last := records[len(records)-1]
		pos.next = kgo.EpochOffset{Epoch: last.LeaderEpoch, Offset: last.Offset + 1}
		pos.isAtStart = false
	}
}

// isPaused reports whether the owner of the consumer has paused a partition.
func (p *Poller) isPaused(key topicPartition) bool {
	return slices.Contains(p.consumer.PauseFetchPartitions(nil)[key.topic], key.number)
}
