package producer

import (
	"sync"
	"time"
)

// nagle sends commands at once while there are few, and others in groups (RFC 896). A request costs the brokers the
// same, however few commands it has, and so does each fetch of the processor that it causes.
type nagle struct {
	mu   sync.Mutex
	next time.Time // when the next group may be sent
	held []func()
}

// apart is the time between two groups.
const apart = 5 * time.Millisecond

// send calls f, which must not block, now or with the next group. It keeps the order.
func (n *nagle) send(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	wait := time.Until(n.next)
	if len(n.held) == 0 && wait <= 0 {
		n.next = time.Now().Add(apart)
		f()
		return
	}

	n.held = append(n.held, f)
	if len(n.held) == 1 {
		time.AfterFunc(wait, n.flush)
	}
}

func (n *nagle) flush() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, f := range n.held {
		f()
	}

	clear(n.held)
	n.held, n.next = n.held[:0], time.Now().Add(apart)
}
