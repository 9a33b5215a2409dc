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
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Feed fetches partitions with one Kafka client, and passes each record to every worker that waits for it. It has a
// client and a goroutine only while somebody reads. It is safe for concurrent use.
type Feed struct {
	connection, options []kgo.Opt
	log                 *slog.Logger
	shared              bool
	// awaitMemory waits until there is memory for more records, and returns how many to poll at most; 0 for all.
	awaitMemory func(context.Context) int

	mu struct {
		sync.Mutex
		// paused has all subscriptions, and whether they are paused. changed is set until the goroutine has looked at
		// them.
		paused  map[*subscription]bool
		changed bool
		wake    context.CancelFunc // ends the current poll
		ended   chan struct{}      // closed when the goroutine has ended; nil if there is none
	}
}

// NewFeed returns a feed that the runners of a process can share: see Config.Shared. connection is as Config.Client.
func NewFeed(connection []kgo.Opt, log *slog.Logger) *Feed {
	// A partition is never resumed here: whoever cannot keep up leaves. Only one that has moved to another broker waits
	// for the fetch in flight.
	f := newFeed(connection, log, func(context.Context) int { return 0 }, kgo.FetchMaxWait(time.Second))
	f.shared = true
	return f
}

func newFeed(connection []kgo.Opt, log *slog.Logger, room func(context.Context) int, options ...kgo.Opt) *Feed {
	f := &Feed{connection: connection, log: log, awaitMemory: room, options: append(options,
		// reading starts at the sinks' checkpoints; anything else is an error
		kgo.ConsumeResetOffset(kgo.NoResetOffset()),
		// so that a checkpoint passes a transaction's marker and lag becomes 0
		kgo.KeepControlRecords(),
	)}
	f.mu.paused = map[*subscription]bool{}
	return f
}

// subscription is a worker's request for the records of its partition from an offset on. A worker has one at a time,
// and ignores what an earlier one still delivers.
type subscription struct {
	feed *Feed
	worker    *worker
	// next is after the last record that was delivered. It belongs to the feed's goroutine.
	next kgo.EpochOffset
}

// start adds the subscription to its feed, or pauses or resumes it.
func (s *subscription) start(paused bool) {
	f := s.feed
	f.mu.Lock()
	defer f.mu.Unlock()
	if was, there := f.mu.paused[s]; there && was == paused {
		return
	}

	f.mu.paused[s] = paused
	f.changeLocked()
	if f.mu.ended == nil {
		f.mu.ended = make(chan struct{})
		go f.run(f.mu.ended)
	}
}

func (s *subscription) cancel() {
	s.feed.mu.Lock()
	defer s.feed.mu.Unlock()
	delete(s.feed.mu.paused, s)
	s.feed.changeLocked()
}

func (f *Feed) changeLocked() {
	f.mu.changed = true
	if f.mu.wake != nil {
		f.mu.wake()
	}
}

// awaitClose waits until the feed has closed its client, unless somebody still reads.
func (f *Feed) awaitClose() {
	for {
		f.mu.Lock()
		ended, used := f.mu.ended, len(f.mu.paused) > 0
		f.mu.Unlock()
		if ended == nil || used {
			return
		}

		select {
		case <-ended:
		case <-time.After(minRestartInterval): // another runner may have subscribed since
		}
	}
}

// cursor is a partition that the client reads, from next on.
type cursor struct {
	next    int64
	readers []*subscription
	paused  bool
}

// fetcher is the state of a feed's goroutine.
type fetcher struct {
	*Feed
	client  *kafkaclient.Reader
	started time.Time
	cursors map[partitionKey]*cursor
}

// minRestartInterval is the least time between two clients, so that partitions that are assigned together need only one or
// two.
const minRestartInterval = 25 * time.Millisecond

func (f *Feed) run(ended chan struct{}) {
	defer close(ended)
	x := fetcher{Feed: f}
	for {
		waiting, cancel := context.WithCancel(context.Background())
		f.mu.Lock()
		if len(f.mu.paused) == 0 && x.client == nil {
			f.mu.ended, f.mu.wake = nil, nil
			f.mu.Unlock()
			cancel()
			return
		}

		var wanted map[partitionKey]*cursor
		if f.mu.changed || x.client == nil {
			wanted = cursorsOf(f.mu.paused)
		}

		f.mu.changed, f.mu.wake = false, cancel
		f.mu.Unlock()
		if wanted == nil || x.adjust(wanted) {
			x.deliver(x.client.PollRecords(waiting, f.awaitMemory(waiting)))
		}

		cancel()
	}
}

// cursorsOf returns where each partition must be read to serve all subscriptions.
func cursorsOf(paused map[*subscription]bool) map[partitionKey]*cursor {
	out := map[partitionKey]*cursor{}
	for s, paused := range paused {
		c := out[s.worker.partition.key()]
		if c == nil {
			c = &cursor{next: s.next.Offset, paused: true}
			out[s.worker.partition.key()] = c
		}

		c.next = min(c.next, s.next.Offset)
		c.paused = c.paused && paused
		c.readers = append(c.readers, s)
	}

	return out
}

// adjust makes the client read what is wanted, and reports whether there is a client. To add a partition, or to go back
// in one, it replaces the client. That is rare, and unlike a seek it leaves nothing behind: no fetch in flight, and no
// ID of a former topic.
func (x *fetcher) adjust(wanted map[partitionKey]*cursor) bool {
	fits := len(wanted) > 0
	for k, c := range wanted {
		fits = fits && x.cursors[k] != nil && x.cursors[k].next <= c.next
	}

	if !fits && x.client != nil {
		x.client.Close()
		x.client, x.cursors = nil, nil
		if len(wanted) > 0 {
			_ = backoff.Sleep(context.Background(), time.Until(x.started.Add(minRestartInterval)))
		}

		return false
	}

	if !fits && !x.connect(wanted) {
		return false
	}

	pause := map[string][]int32{}
	resume := map[string][]int32{}
	for k, old := range x.cursors {
		c := wanted[k]
		if c != nil {
			c.next = old.next
		}

		if c == nil || c.paused {
			pause[k.topic] = append(pause[k.topic], k.number)
		} else if old.paused {
			resume[k.topic] = append(resume[k.topic], k.number)
		}
	}

	x.cursors = wanted
	x.client.PauseFetchPartitions(pause)
	x.client.ResumeFetchPartitions(resume)
	return true
}

// connect creates the client.
func (x *fetcher) connect(wanted map[partitionKey]*cursor) bool {
	from := map[string]map[int32]kgo.Offset{}
	for k, c := range wanted {
		if from[k.topic] == nil {
			from[k.topic] = map[int32]kgo.Offset{}
		}

		// With the leader epoch of the last record, the client notices if the log has lost it during a pause (KIP-320).
		// In a shared feed, the partitions that are checked like that would wait for the first fetch of the others,
		// which are the quiet ones.
		epoch := int32(-1)
		if !x.shared {
			epoch = c.readers[0].next.Epoch
		}

		from[k.topic][k.number] = kgo.NewOffset().At(c.next).WithEpoch(epoch)
	}

	client, err := kafkaclient.NewReader(x.connection, append(slices.Clip(x.options), kgo.ConsumePartitions(from))...)
	if err != nil { // the runner's own client was created from the same options
		x.log.Error("cannot create a Kafka client", "error", err)
		_ = backoff.Sleep(context.Background(), time.Second)
		return false
	}

	x.client = client
	x.cursors = wanted
	x.started = time.Now()
	return true
}

// deliver passes on the results of a poll.
func (x *fetcher) deliver(fetches kgo.Fetches) {
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		k := partitionKey{p.Topic, p.Partition}
		c := x.cursors[k]
		switch {
		case errors.Is(p.Err, context.Canceled):
		case c == nil && p.Err != nil:
			x.log.Log(context.Background(), topology.GroupErrorLevel(p.Err), "reading failed",
				"topic", p.Topic, "partition", p.Partition, "error", p.Err)
		case c != nil && !c.deliver(p):
			delete(x.cursors, k)
			x.client.PauseFetchPartitions(map[string][]int32{k.topic: {k.number}})
		}
	})
}

// deliver passes on records and errors. It reports false if the client cannot continue in this partition.
func (c *cursor) deliver(p kgo.FetchTopicPartition) bool {
	if n := len(p.Records); n > 0 && p.Records[0].Offset < c.next {
		// The client never goes back on its own, so the topic was recreated or truncated.
		p.Err = rewindError{p.Records[0].Offset, c.next - 1}
	} else if n > 0 {
		c.next = p.Records[n-1].Offset + 1
		for _, r := range p.Records {
			record.Unframe(r)
		}

		for _, s := range c.readers {
			if first := slices.IndexFunc(p.Records, func(r *kgo.Record) bool {
				return r.Offset >= s.next.Offset
			}); first >= 0 {
				s.next = kgo.EpochOffset{Epoch: p.Records[n-1].LeaderEpoch, Offset: c.next}
				s.worker.enqueue(s, p.Records[first:], p.HighWatermark)
			}
		}
	}

	if p.Err == nil {
		return true
	}

	for _, s := range c.readers {
		s.worker.fetchFailed(s, p.Err, c.next)
	}

	return !isDataLoss(p.Err) && !isUnknownTopicOrOffset(p.Err) && !errors.Is(p.Err, kgo.ErrMaxDecompress)
}

// isUnknownTopicOrOffset reports whether the brokers do not know the topic or the offset. That may pass, or mean that the log lost
// data.
func isUnknownTopicOrOffset(err error) bool {
	return errors.Is(err, kerr.OffsetOutOfRange) || errors.Is(err, kerr.UnknownTopicID) ||
		errors.Is(err, kerr.UnknownTopicOrPartition)
}
