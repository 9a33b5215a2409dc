package runner

import (
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// maxSharedFeedLag is how many offsets a partition may be behind the log's end and still use the shared feed. When such
// a partition joins, the shared feed fetches again from the partition's offset.
const maxSharedFeedLag = 200

// subscribe starts to fill the queue from an offset.
func (w *worker) subscribe(offset int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.next = kgo.EpochOffset{Epoch: unknownEpoch, Offset: offset}
	if offset == w.checkpoint.Next {
		w.mu.next.Epoch = w.checkpoint.LeaderEpoch() // so that the client notices a loss before the next record
	}

	w.mu.interrupt = nil
	w.mu.partial = nil
	w.mu.midCommand = false
	w.mu.sub = &subscription{feed: w.runner.ownFeed, worker: w, next: w.mu.next}
	w.chooseFeedLocked(endJustObserved)
}

// unsubscribe stops filling the queue, and empties it.
func (w *worker) unsubscribe() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.sub.cancel()
	w.mu.sub = nil
	w.mu.queue = nil
	w.mu.partial = nil
	w.mu.full = false
	w.setQueuedBytesLocked(0)
}

// Values for the parameter endIsCurrent of chooseFeedLocked.
const (
	endJustObserved = true
	endMayBeStale   = false
)

// chooseFeedLocked chooses the partition's feed. A partition that keeps up with the log uses the shared feed. A
// partition that is behind, whose queue is full, or whose sink fails uses its runner's private feed, where it can be
// paused without delaying other runners. endIsCurrent reports whether the log's end has just been observed.
func (w *worker) chooseFeedLocked(endIsCurrent bool) {
	if w.mu.sub == nil {
		return
	}

	limit := w.runner.queueLimit()
	// A full queue counts as full until it is half empty, so that the partition is not paused and resumed for every
	// batch.
	isHalfEmpty := w.mu.bytes <= limit/2
	if isHalfEmpty {
		w.mu.full = false
	}
	if w.mu.bytes > limit {
		w.mu.full = true
	}

	hasRecords := w.mu.bytes > 0
	mustPause := w.mu.full || (hasRecords && w.mu.status.State == Retrying)
	exceedsMemory := w.runner.queued.Load() > int64(memoryShare())
	lag := w.mu.status.End - w.mu.next.Offset

	feed := w.mu.sub.feed
	switch {
	case mustPause, exceedsMemory && hasRecords:
		feed = w.runner.ownFeed
	case endIsCurrent && isHalfEmpty && lag <= maxSharedFeedLag:
		feed = w.runner.cfg.SharedFeed
	}

	if feed != w.mu.sub.feed {
		w.mu.sub.cancel()
		w.mu.sub = &subscription{feed: feed, worker: w, next: w.mu.next}
	}

	// At the log's end, a fetch waits for new records, and partitions that are resumed meanwhile would wait for that
	// fetch. So the private feed pauses a partition that has reached the end.
	isAtEndOfOwnFeed := feed == w.runner.ownFeed && hasRecords && lag <= 0
	w.mu.sub.start(mustPause || isAtEndOfOwnFeed)
}

// enqueue adds records to the queue. end is the partition's high watermark. It never blocks. It ignores the records of
// a subscription that has been replaced.
func (w *worker) enqueue(sub *subscription, records []*kgo.Record, end int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if sub != w.mu.sub {
		return
	}
	if w.partition.Source == readmodel.Events {
		records = w.dropMarkersWithinCommandsLocked(records)
	}
	if w.isBoundary {
		records = w.completeTransactionsLocked(records)
	}

	size := w.mu.bytes
	for _, rec := range records {
		size += recordSize(rec)
	}

	w.mu.queue = append(w.mu.queue, records...)
	w.mu.next = sub.next
	w.mu.status.End = max(w.mu.status.End, end)
	w.setQueuedBytesLocked(size)
	w.chooseFeedLocked(endJustObserved)
	w.lane.signal()
}

// dropMarkersWithinCommandsLocked returns the records without the markers that lie between two events of one command.
// The marker of a Kafka transaction can be written while the next transaction writes its events (see package txn).
// Everything that reads the queue may then assume that the events of a command are adjacent.
func (w *worker) dropMarkersWithinCommandsLocked(records []*kgo.Record) []*kgo.Record {
	kept := make([]*kgo.Record, 0, len(records)) // the feed shares the original slice with other runners
	for _, rec := range records {
		if !rec.Attrs.IsControl() {
			w.mu.midCommand = rec.Attrs.IsTransactional() && record.MidCommand(rec)
		} else if w.mu.midCommand {
			continue
		}

		kept = append(kept, rec)
	}

	return kept
}

// completeTransactionsLocked returns the records that can be queued. It holds back the beginning of a transaction over
// several streams until its end arrives, so the queue contains only complete transactions. The held records do not
// count towards any limit, because a paused partition would never receive the rest.
func (w *worker) completeTransactionsLocked(records []*kgo.Record) []*kgo.Record {
	if len(w.mu.partial) > 0 {
		records = append(w.mu.partial, records...)
	}

	completeCount := len(records)
	for completeCount > 0 && record.Continues(records[completeCount-1]) {
		completeCount--
	}

	w.mu.partial = slices.Clone(records[completeCount:])
	return records[:completeCount]
}

// usesSharedFeed reports whether the partition uses the shared feed.
func (w *worker) usesSharedFeed() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.sub != nil && w.mu.sub.feed == w.runner.cfg.SharedFeed
}

// observeEnd records where the log ends, which a paused partition would not notice.
func (w *worker) observeEnd(end int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.status.End = max(w.mu.status.End, end)
	w.mu.isEndOutdated = false
	w.chooseFeedLocked(endJustObserved)
}

// missEnd records that the end of the log cannot be read, for example because the partition has no leader.
func (w *worker) missEnd() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.isEndOutdated = true
}

// fetchFailed handles an error of the feed, which was reading at an offset.
func (w *worker) fetchFailed(sub *subscription, err error, offset int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if sub != w.mu.sub || w.mu.interrupt != nil {
		return
	}

	w.mu.status.Reason = err.Error()
	switch {
	case isDataLoss(err):
		w.mu.interrupt = w.runner.dataLossError(w.partition, err.Error())
	case isUnknownTopicOrOffset(err):
		w.mu.interrupt = errReopen
		if errors.Is(err, kerr.OffsetOutOfRange) {
			w.mu.outOfRange = offset
		}
	case errors.Is(err, kgo.ErrMaxDecompress): // the client reads no further
		w.mu.interrupt = fmt.Errorf("%w: %w", event.ErrCorrupt, err)
	default:
		w.log.Warn("reading failed", "error", err)
	}

	w.lane.signal()
}

// maxBatchBytes limits the memory of a partition's batch, unless Config.QueueBytes is larger.
const maxBatchBytes = 8 << 20

// isFilling reports whether the partition has a backlog, and the next fetch would make its batch larger.
func (w *worker) isFilling() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	hasBacklog := w.mu.status.End-w.mu.next.Offset > int64(w.runner.cfg.BatchRecords)
	hasRoom := !w.mu.full && w.runner.queued.Load() <= int64(memoryShare())
	return w.mu.status.State == Live && hasBacklog && hasRoom && len(w.mu.queue) < w.batchLimit
}

// hasBacklogAfter reports whether the log has at least a further full batch from an offset on.
func (w *worker) hasBacklogAfter(offset int64) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.status.End-offset >= int64(w.runner.cfg.BatchRecords)
}

// peek returns the records for the next batch. They stay in the queue until they are consumed.
func (w *worker) peek() window {
	w.mu.Lock()
	defer w.mu.Unlock()
	size := 0
	for n, rec := range w.mu.queue {
		size += recordSize(rec)
		if n == 0 {
			continue
		}

		previous := w.mu.queue[n-1]
		isFull := n >= w.runner.cfg.BatchRecords || size > max(maxBatchBytes, w.runner.cfg.QueueBytes)
		// A full batch may not end within a transaction over several streams.
		if (isFull && !record.Continues(previous)) || w.isThrottledAt(n, previous) {
			return window{records: w.mu.queue[:n], through: rec.Offset}
		}
	}

	if len(w.mu.partial) > 0 {
		return window{records: w.mu.queue, through: w.mu.partial[0].Offset}
	}

	return window{records: w.mu.queue, through: w.mu.next.Offset}
}

// consume removes the first count records from the queue. A record keeps its whole fetch in memory, so no reference to
// it may remain.
func (w *worker) consume(count int) {
	if count == 0 {
		return
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	size := w.mu.bytes
	for _, rec := range w.mu.queue[:count] {
		size -= recordSize(rec)
	}

	w.mu.queue = slices.Delete(w.mu.queue, 0, count)
	w.setQueuedBytesLocked(size)
	w.chooseFeedLocked(endMayBeStale)
}
