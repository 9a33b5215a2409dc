package publisher

import (
	"sync"
	"time"
)

// batcher sends commands immediately under low load, and in batches otherwise, like Nagle's algorithm (RFC 896).
// Batching saves work, because each produce request has a fixed cost on the brokers. Each produce request also triggers
// a fetch by the command processor, which has a fixed cost, too.
type batcher struct {
	mu       sync.Mutex
	lastSent time.Time // when the last batch was sent
	pending  []func()  // the functions that send the commands of the next batch
}

const (
	// minBatchInterval and maxBatchInterval limit the result of batchInterval.
	minBatchInterval = 5 * time.Millisecond
	maxBatchInterval = 40 * time.Millisecond
	// writesPerInterval is the length of the interval in replicated writes. A transaction of the processor takes at
	// least four such writes, so commands that are sent more often mostly wait for the same transaction.
	writesPerInterval = 3
)

// batchInterval returns the minimum time between two batches. writeTime is how long the brokers took to acknowledge the
// latest command, so busy brokers get fewer requests. waiting is the number of commands that wait for their outcomes,
// including the one to be sent. A caller who sends one command at a time would gain nothing from a longer interval.
func batchInterval(writeTime time.Duration, waiting int) time.Duration {
	if waiting <= 1 {
		return minBatchInterval
	}

	return min(max(writesPerInterval*writeTime, minBatchInterval), maxBatchInterval)
}

// send calls f immediately if the interval has passed since the last batch, and otherwise with the next batch.
// Functions are called in the order in which they were passed, and must not block.
func (b *batcher) send(interval time.Duration, f func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	wait := time.Until(b.lastSent.Add(interval))
	if len(b.pending) == 0 && wait <= 0 {
		b.lastSent = time.Now()
		f()
		return
	}

	b.pending = append(b.pending, f)
	if len(b.pending) == 1 {
		time.AfterFunc(wait, b.flush)
	}
}

// flush sends the pending batch.
func (b *batcher) flush() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, f := range b.pending {
		f()
	}

	clear(b.pending)
	b.pending = b.pending[:0]
	b.lastSent = time.Now()
}
