package runner

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Feed fetches partitions with one Kafka client, and passes each record to every worker that has subscribed to its
// partition. It has a client and a goroutine only while it has subscriptions. It is safe for concurrent use.
type Feed struct {
	// connection contains the application's options for the Kafka client, and options contains the feed's additions.
	connection, options []kgo.Opt
	log                 *slog.Logger
	// shared is true for a feed from NewFeed, and false for the private feed of a runner.
	shared bool
	// isOrdered is true for the private feed of an ordered runner.
	isOrdered bool
	// awaitMemory waits until there is memory for more records. It returns the maximum number of records to poll, or 0
	// for no limit.
	awaitMemory func(context.Context) int

	mu struct {
		sync.Mutex
		// isPaused contains all subscriptions, and whether each is paused.
		isPaused map[*subscription]bool
		// changed reports whether isPaused has changed since the goroutine last read it.
		changed bool
		wake    context.CancelFunc // ends the current poll
		ended   chan struct{}      // closed when the goroutine has ended; nil if there is none
	}
}

// NewFeed returns a feed that the runners of a process can share (see Config.SharedFeed). connection contains the
// options of the Kafka client, like Config.Client.
func NewFeed(connection []kgo.Opt, log *slog.Logger) *Feed {
	noLimit := func(context.Context) int { return 0 }

	// A resumed partition must wait until the current fetch returns. This feed never pauses or resumes a partition,
	// because a partition that cannot keep up leaves the feed. So its fetches may wait long. That only delays a
	// partition that has moved to another broker.
	f := newFeed(connection, log, noLimit, kgo.FetchMaxWait(time.Second))
	f.shared = true
	return f
}

// newFeed returns a feed that is not shared. options are added to the options of its Kafka client.
func newFeed(connection []kgo.Opt, log *slog.Logger, awaitMemory func(context.Context) int, options ...kgo.Opt) *Feed {
	// Reading starts at the sinks' checkpoints. Any other offset is an error.
	options = append(options, kgo.ConsumeResetOffset(kgo.NoResetOffset()))

	f := &Feed{connection: connection, options: options, log: log, awaitMemory: awaitMemory}
	f.mu.isPaused = map[*subscription]bool{}
	return f
}

// subscription is a worker's request for the records of its partition, starting at an offset. A worker has one
// subscription at a time, and ignores records that an earlier subscription still delivers.
type subscription struct {
	feed   *Feed
	worker *worker
	// next is the offset after the last delivered record. Only the feed's goroutine uses it.
	next kgo.EpochOffset
}

// start adds the subscription to its feed, or pauses or resumes it.
func (s *subscription) start(paused bool) {
	feed := s.feed
	feed.mu.Lock()
	defer feed.mu.Unlock()
	if wasPaused, exists := feed.mu.isPaused[s]; exists && wasPaused == paused {
		return
	}

	feed.mu.isPaused[s] = paused
	feed.notifyChangeLocked()
	if feed.mu.ended == nil {
		feed.mu.ended = make(chan struct{})
		go feed.run(feed.mu.ended)
	}
}

// cancel removes the subscription from its feed.
func (s *subscription) cancel() {
	s.feed.mu.Lock()
	defer s.feed.mu.Unlock()
	delete(s.feed.mu.isPaused, s)
	s.feed.notifyChangeLocked()
}

// notifyChangeLocked interrupts the current poll, so that the goroutine reads the subscriptions again. f.mu must be
// held.
func (f *Feed) notifyChangeLocked() {
	f.mu.changed = true
	if f.mu.wake != nil {
		f.mu.wake()
	}
}

// awaitClose waits until the feed has closed its client, unless the feed still has subscriptions.
func (f *Feed) awaitClose() {
	for {
		f.mu.Lock()
		ended := f.mu.ended
		inUse := len(f.mu.isPaused) > 0
		f.mu.Unlock()
		if ended == nil || inUse {
			return
		}

		select {
		case <-ended:
		case <-time.After(minRestartInterval): // another runner may have subscribed since
		}
	}
}

// cursor is a partition that the client reads, starting at the offset next.
type cursor struct {
	next int64
	// readers are the subscriptions to the partition.
	readers []*subscription
	// paused is true if all readers are paused.
	paused bool
}

// fetcher is the state of a feed's goroutine.
type fetcher struct {
	*Feed
	// poller is nil while the feed is not connected.
	poller *partitionlog.Poller
	// started is when the client was created.
	started time.Time
	cursors map[partitionKey]*cursor
}

// minRestartInterval is the minimum time between the creation of two clients, so that partitions that are assigned
// together cause only one or two restarts.
const minRestartInterval = 25 * time.Millisecond

// run is the feed's goroutine. It ends when there are no subscriptions and the client has been closed.
func (f *Feed) run(ended chan struct{}) {
	defer close(ended)

	fetch := fetcher{Feed: f}
	for {
		pollCtx, cancel := context.WithCancel(context.Background())
		f.mu.Lock()
		if len(f.mu.isPaused) == 0 && fetch.poller == nil {
			f.mu.ended = nil
			f.mu.wake = nil
			f.mu.Unlock()
			cancel()
			return
		}

		var wanted map[partitionKey]*cursor // nil if the subscriptions are unchanged
		if f.mu.changed || fetch.poller == nil {
			wanted = cursorsOf(f.mu.isPaused)
		}

		f.mu.changed = false
		f.mu.wake = cancel
		f.mu.Unlock()

		if wanted == nil || fetch.adjust(wanted) {
			fetch.poll(pollCtx)
		}

		cancel()
	}
}

// poll delivers the next records. ctx ends when the subscriptions change.
//
// The client fetches ahead, and a poll drops what it has fetched for paused partitions. So there is no poll while all
// partitions are paused.
func (f *fetcher) poll(ctx context.Context) {
	for _, c := range f.cursors {
		if !c.paused {
			maxRecords := f.awaitMemory(ctx)
			f.deliver(f.poller.Poll(ctx, maxRecords))
			return
		}
	}

	<-ctx.Done()
}

// cursorsOf returns where each partition must be read to serve all subscriptions.
func cursorsOf(isPaused map[*subscription]bool) map[partitionKey]*cursor {
	cursors := map[partitionKey]*cursor{}
	for sub, paused := range isPaused {
		key := keyOf(sub.worker.partition)
		c := cursors[key]
		if c == nil {
			c = &cursor{next: sub.next.Offset, paused: true}
			cursors[key] = c
		}

		c.next = min(c.next, sub.next.Offset)
		c.paused = c.paused && paused
		c.readers = append(c.readers, sub)
	}

	return cursors
}

// adjust makes the client read the wanted cursors, and reports whether there is a client to poll.
//
// To add a partition, or to go back in a partition, adjust replaces the client. That is rarely needed, and it is safer
// than a seek: a new client has no fetch in flight, and has not cached the ID of a topic that was deleted.
func (f *fetcher) adjust(wanted map[partitionKey]*cursor) bool {
	canKeepClient := len(wanted) > 0
	for key, target := range wanted {
		canKeepClient = canKeepClient && f.cursors[key] != nil && f.cursors[key].next <= target.next
	}

	if !canKeepClient && f.poller != nil {
		f.poller.Close()
		f.poller = nil
		f.cursors = nil
		if len(wanted) > 0 {
			_ = backoff.Sleep(context.Background(), time.Until(f.started.Add(minRestartInterval)))
		}

		return false
	}

	if !canKeepClient && !f.connect(wanted) {
		return false
	}

	pause := map[string][]int32{}
	resume := map[string][]int32{}
	for key, current := range f.cursors {
		target := wanted[key]
		if target != nil {
			target.next = current.next
		}

		if target == nil || target.paused {
			pause[key.topic] = append(pause[key.topic], key.number)
		} else if current.paused {
			resume[key.topic] = append(resume[key.topic], key.number)
		}
	}

	f.cursors = wanted
	f.poller.Client().PauseFetchPartitions(pause)
	f.poller.Client().ResumeFetchPartitions(resume)
	return true
}

// An ordered runner needs some records of every partition, not many records of one. So its partitions get equal parts
// of a fetch. The parts are not smaller than necessary, because each fetch from tiered storage is slow.
const (
	orderedFetchBytes        = 512 << 10
	minOrderedPartitionBytes = 32 << 10
)

// connect creates the client, and reports whether that succeeded.
func (f *fetcher) connect(wanted map[partitionKey]*cursor) bool {
	from := map[string]map[int32]kgo.Offset{}
	for key, target := range wanted {
		if from[key.topic] == nil {
			from[key.topic] = map[int32]kgo.Offset{}
		}

		// With the leader epoch of the last record, the client detects if the log has lost that record during a pause
		// (KIP-320). A shared feed omits the epoch. The check would make a partition miss the client's first fetch, and
		// that fetch waits long if the other partitions have no new records.
		epoch := int32(unknownEpoch)
		if !f.shared {
			epoch = target.readers[0].next.Epoch
		}

		from[key.topic][key.number] = kgo.NewOffset().At(target.next).WithEpoch(epoch)
	}

	options := append(slices.Clip(f.options), kgo.ConsumePartitions(from))
	if f.isOrdered {
		partitionBytes := max(orderedFetchBytes/max(len(wanted), 1), minOrderedPartitionBytes)
		options = append(options, kgo.FetchMaxPartitionBytes(int32(partitionBytes)))
	}

	poller, err := partitionlog.NewPoller(partitionlog.PollerConfig{
		Kafka:    f.connection,
		Consumer: options,
		// The commit markers of Kafka transactions occupy offsets. They must be delivered, so that a checkpoint can
		// move past them and the lag becomes 0.
		KeepMarkers: true,
		Log:         f.log,
	})
	if err != nil { // unlikely, because the group's client was created from the same options
		f.log.Error("cannot create a Kafka client", "error", err)
		_ = backoff.Sleep(context.Background(), time.Second)
		return false
	}

	f.poller = poller
	f.cursors = wanted
	f.started = time.Now()
	return true
}

// deliver passes on the results of a poll.
func (f *fetcher) deliver(fetches kgo.Fetches) {
	fetches.EachPartition(func(fetched kgo.FetchTopicPartition) {
		if errors.Is(fetched.Err, context.Canceled) {
			return
		}

		key := partitionKey{fetched.Topic, fetched.Partition}
		current := f.cursors[key]
		switch {
		// The partition has no subscription any more, so there is no worker to report the error to.
		case current == nil && fetched.Err != nil:
			f.log.Log(context.Background(), topology.GroupErrorLevel(fetched.Err), "reading failed",
				"topic", fetched.Topic, "partition", fetched.Partition, "error", fetched.Err)
		case current != nil && !current.deliver(fetched):
			delete(f.cursors, key)
			f.poller.Client().PauseFetchPartitions(map[string][]int32{key.topic: {key.number}})
		}
	})
}

// deliver passes on records and errors. It reports false if the client cannot continue in this partition.
func (c *cursor) deliver(fetched kgo.FetchTopicPartition) bool {
	if len(fetched.Records) > 0 {
		if first := fetched.Records[0].Offset; first < c.next {
			// The client never goes back by itself, so the topic was recreated or truncated.
			fetched.Err = rewindError{offset: first, after: c.next - 1}
		} else {
			c.deliverRecords(fetched.Records, fetched.HighWatermark)
		}
	}

	if fetched.Err == nil {
		return true
	}

	for _, sub := range c.readers {
		sub.worker.fetchFailed(sub, fetched.Err, c.next)
	}

	return !isDataLoss(fetched.Err) && !isUnknownTopicOrOffset(fetched.Err) &&
		!errors.Is(fetched.Err, kgo.ErrMaxDecompress)
}

// deliverRecords passes to each subscription the records that it has not received yet.
func (c *cursor) deliverRecords(records []*kgo.Record, highWatermark int64) {
	last := records[len(records)-1]
	c.next = last.Offset + 1
	for _, rec := range records {
		record.Unframe(rec)
	}

	for _, sub := range c.readers {
		first := slices.IndexFunc(records, func(rec *kgo.Record) bool { return rec.Offset >= sub.next.Offset })
		if first < 0 {
			continue
		}

		sub.next = kgo.EpochOffset{Epoch: last.LeaderEpoch, Offset: c.next}
		sub.worker.enqueue(sub, records[first:], highWatermark)
	}
}

// isUnknownTopicOrOffset reports whether the topic or the offset does not exist on the brokers. The error may be
// temporary, or may mean that the log lost data.
func isUnknownTopicOrOffset(err error) bool {
	return errors.Is(err, kerr.OffsetOutOfRange) || errors.Is(err, kerr.UnknownTopicID) ||
		errors.Is(err, kerr.UnknownTopicOrPartition)
}
