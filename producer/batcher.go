package producer

import (
	"sync"
	"time"
)

// batcher sends commands immediately under low load, and in batches otherwise, like Nagle's algorithm (RFC 896).
// Batching saves work, because each produce request has a fixed cost on the brokers. Each produce request also triggers
// a fetch by the command processor, which has a fixed cost, too.
type batcher struct {
	mu      sync.Mutex
	next    time.Time // when the next batch may be sent
	pending []func()  // the functions that send the commands of the next batch
}

// batchInterval is the minimum time between two batches.
const batchInterval = 5 * time.Millisecond

// send calls f immediately or with the next batch. Functions are called in the order in which they were passed, and
// must not block.
func (b *batcher) send(f func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	wait := time.Until(b.next)
	if len(b.pending) == 0 && wait <= 0 {
		b.next = time.Now().Add(batchInterval)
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
	b.next = time.Now().Add(batchInterval)
}
