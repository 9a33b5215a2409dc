package runner

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// maxQueuedBytes is how many bytes the runners of this process may hold together. Each runner gets an equal share.
	// A runner that exceeds its share does not poll, so a failing store does not take the memory of the other runners.
	maxQueuedBytes = 64 << 20
	// minOrderedQueueBytes is the least memory that each partition of an ordered runner gets.
	minOrderedQueueBytes = 256 << 10
	// recordOverhead is the estimated size in bytes of a record without its key and value.
	recordOverhead = 1 << 10
)

// runnerCount is the number of running runners in this process.
var runnerCount atomic.Int64

// recordSize estimates the memory that a queued record takes, in bytes.
func recordSize(rec *kgo.Record) int { return len(rec.Value) + len(rec.Key) + recordOverhead }

// memoryShare returns how many bytes a runner may hold.
func memoryShare() int { return maxQueuedBytes / int(max(runnerCount.Load(), 1)) }

// queueLimit returns how many bytes a partition may queue. Normally that is half of the runner's share, so that memory
// remains for other partitions. An ordered runner divides its share equally, because it needs records of all partitions
// at the same time.
func (r *Runner) queueLimit() int {
	if r.cfg.Ordered {
		partitions := int(max(r.assigned.Load(), 2))
		perPartition := max(memoryShare()/partitions, minOrderedQueueBytes)
		return min(r.cfg.QueueBytes, perPartition)
	}

	return min(r.cfg.QueueBytes, memoryShare()/2)
}

// setQueuedBytesLocked sets the size of the queue, including the batch that is being applied. It also wakes
// awaitMemory. w.mu must be held.
func (w *worker) setQueuedBytesLocked(size int) {
	w.runner.queued.Add(int64(size - w.mu.bytes))
	w.mu.bytes = size
	select {
	case w.runner.freed <- struct{}{}:
	default:
	}
}

// If the workers hold the runner's share of the memory and do not release it within stuckAfter, the runner still polls
// stuckPollRecords records at a time. The memory may be held by stuck partitions, which are paused, and the other
// partitions must continue.
const (
	stuckPollRecords = 1000
	stuckAfter       = time.Second
)

// awaitMemory waits while the workers hold more than the runner's share of the memory. It returns the maximum number of
// records to poll, or 0 for no limit. An ordered runner does not wait, because its queues are not consumed until the
// emptiest queue has been filled.
func (r *Runner) awaitMemory(ctx context.Context) int {
	stuck := time.NewTimer(stuckAfter)
	defer stuck.Stop()
	for !r.cfg.Ordered && r.queued.Load() > int64(memoryShare()) {
		select {
		case <-r.freed:
		case <-stuck.C:
			return stuckPollRecords
		case <-ctx.Done():
			return 0
		}
	}

	return 0
}
