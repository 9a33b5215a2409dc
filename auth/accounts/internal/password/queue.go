package password

import (
	"context"
	"slices"
	"sync"
)

// Lane is a class of callers with a separate waiting list, so that one class cannot block the others.
type Lane int

// The lanes.
const (
	// UnknownDevice is for logins from a device that has not logged in to the account before. Any client can cause an
	// unlimited number of them.
	UnknownDevice Lane = iota
	// KnownDevice is for logins from a device that has logged in to the account before.
	KnownDevice
	// NewPassword is for callers who choose a new password after their identity was verified.
	NewPassword
	laneCount
)

// queue limits how many callers hash a password at the same time. Each of these callers holds a slot. The other callers
// wait, and the lanes are served in round-robin order. A caller's source is its network location. If a lane is full, a
// new caller can still wait there if another source has at least two more waiters than the caller's source.
type queue struct {
	mu sync.Mutex
	// free is the number of unused slots.
	free int
	// maxWaiting is the maximum number of waiters in each lane.
	maxWaiting int
	waiting    [laneCount][]*waiter // in the order of arrival
	// lastLane is the lane that was served last.
	lastLane Lane
}

// waiter is a caller that waits for a slot.
type waiter struct {
	source string
	// admitted receives true when the caller gets a slot, or false when the caller is evicted to make room for another
	// caller.
	admitted chan bool
}

// enter waits for a slot. After success, the caller must call leave. The error is ErrOverloaded or the context's error.
func (q *queue) enter(ctx context.Context, lane Lane, source string) error {
	q.mu.Lock()
	if q.free > 0 { // A free slot implies that no caller is waiting.
		q.free--
		q.mu.Unlock()
		return nil
	}

	if !q.makeRoom(lane, source) {
		q.mu.Unlock()
		return ErrOverloaded
	}

	w := &waiter{source: source, admitted: make(chan bool, 1)}
	q.waiting[lane] = append(q.waiting[lane], w)
	q.mu.Unlock()
	select {
	case isAdmitted := <-w.admitted:
		if !isAdmitted {
			return ErrOverloaded
		}

		return nil
	case <-ctx.Done():
	}

	q.mu.Lock()
	i := slices.Index(q.waiting[lane], w)
	if i >= 0 {
		q.waiting[lane] = slices.Delete(q.waiting[lane], i, i+1)
	}
	q.mu.Unlock()
	if i < 0 && <-w.admitted { // The caller was admitted just as ctx ended.
		q.leave()
	}

	return ctx.Err()
}

// makeRoom reports whether a caller may wait in a lane. If the lane is full, it may evict the newest waiter of the
// source that has the most waiters.
func (q *queue) makeRoom(lane Lane, source string) bool {
	waiters := q.waiting[lane]
	if len(waiters) < q.maxWaiting {
		return true
	}

	count := map[string]int{}
	busiestSource := source
	for _, w := range waiters {
		count[w.source]++
		if count[w.source] > count[busiestSource] {
			busiestSource = w.source
		}
	}

	// With a difference of only one waiter, an eviction would just make the caller's source the busiest.
	if count[busiestSource] < count[source]+2 {
		return false
	}

	for i, w := range slices.Backward(waiters) {
		if w.source == busiestSource {
			q.waiting[lane] = slices.Delete(waiters, i, i+1)
			w.admitted <- false
			break
		}
	}

	return true
}

// leave passes the slot to the first waiter of the next lane that has waiters, or frees the slot.
func (q *queue) leave() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for range laneCount {
		q.lastLane = (q.lastLane + 1) % laneCount
		if waiters := q.waiting[q.lastLane]; len(waiters) > 0 {
			q.waiting[q.lastLane] = waiters[1:]
			waiters[0].admitted <- true
			return
		}
	}

	q.free++
}
