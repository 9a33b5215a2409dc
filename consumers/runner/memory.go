package runner

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// recordSize estimates the memory that a queued record takes, in bytes.
func recordSize(rec *kgo.Record) int { return len(rec.Value) + len(rec.Key) + 1<<10 }

// maxQueuedBytes is how many bytes the runners of this process may hold together. Each has the same share. One that holds
// more does not poll, so a store that fails does not take the others' memory.
const maxQueuedBytes = 64 << 20

// runnerCount counts those of this process.
var runnerCount atomic.Int64

// memoryShare returns how many bytes a runner may hold.
func memoryShare() int { return maxQueuedBytes / int(max(runnerCount.Load(), 1)) }

// queueLimit returns how many bytes a partition may queue. It leaves some of the runner's share to others. Partitions
// that are merged all need their queues at the same time.
func (r *Runner) queueLimit() int {
	if r.cfg.Ordered {
		return min(r.cfg.QueueBytes, max(memoryShare()/int(max(r.assigned.Load(), 2)), 256<<10))
	}

	return min(r.cfg.QueueBytes, memoryShare()/2)
}

// setQueuedBytesLocked sets the size of the queue, with the batch that is being applied.
func (w *worker) setQueuedBytesLocked(size int) {
	w.runner.queued.Add(int64(size - w.mu.bytes))
	w.mu.bytes = size
	select {
	case w.runner.freed <- struct{}{}:
	default:
	}
}

// stuckPollRecords is how many records are polled at a time although the workers hold the runner's share of the memory, because
// they have released nothing for stuckAfter. What holds it may be stuck partitions, which are paused, and the others go
// on.
const (
	stuckPollRecords    = 1000
	stuckAfter = time.Second
)

// awaitMemory waits while the workers hold more than the runner's share of the memory. It returns how many records to
// poll at most; 0 for all. An ordered runner does not wait, because its queues are held until the emptiest has been
// filled.
func (r *Runner) awaitMemory(ctx context.Context) (most int) {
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
