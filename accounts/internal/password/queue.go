package password

import (
	"context"
	"slices"
	"sync"
)

// Lane is a group of callers with places of its own, so that no group keeps the others out.
type Lane int

// The lanes.
const (
	// UnknownDevice log in from a device that the account does not know. Anybody can cause any number of them.
	UnknownDevice Lane = iota
	// KnownDevice are logins from a device that has logged in to the account before.
	KnownDevice
	// NewPassword are people who choose a new password, after they have proved who they are.
	NewPassword
	laneCount
)

// queue lets a limited number of callers in. The others wait, and the lanes take turns. If a lane is full, a caller
// still gets a place there if another source has two more than its own.
type queue struct {
	mu sync.Mutex
	// free is how many more callers may come in, most how many may wait in each lane.
	free, maxWaiting int
	waiting          [laneCount][]*waiter // in the order of arrival
	lastLane         Lane
}

// waiter is a caller who waits.
type waiter struct {
	source string
	// admitted gets true when the caller may come in, or false if it has to make room for another.
	admitted chan bool
}

// enter waits until the caller may come in, and must then leave. The error is ErrOverloaded or the context's.
func (q *queue) enter(ctx context.Context, lane Lane, source string) error {
	q.mu.Lock()
	if q.free > 0 { // then nobody waits
		q.free--
		q.mu.Unlock()
		return nil
	}

	if !q.makeRoom(lane, source) {
		q.mu.Unlock()
		return ErrOverloaded
	}

	w := &waiter{source, make(chan bool, 1)}
	q.waiting[lane] = append(q.waiting[lane], w)
	q.mu.Unlock()
	select {
	case in := <-w.admitted:
		if !in {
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
	if i < 0 && <-w.admitted { // let in at the same moment
		q.leave()
	}

	return ctx.Err()
}

// makeRoom reports whether a caller may wait in a lane. It may send the last caller of the greediest source away.
func (q *queue) makeRoom(lane Lane, source string) bool {
	all := q.waiting[lane]
	if len(all) < q.maxWaiting {
		return true
	}

	count, greediest := map[string]int{}, source
	for _, w := range all {
		count[w.source]++
		if count[w.source] > count[greediest] {
			greediest = w.source
		}
	}

	if count[greediest] < count[source]+2 {
		return false
	}

	for i, w := range slices.Backward(all) {
		if w.source == greediest {
			q.waiting[lane] = slices.Delete(all, i, i+1)
			w.admitted <- false
			break
		}
	}

	return true
}

// leave lets the next caller in: the first of the next lane in which somebody waits.
func (q *queue) leave() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for range laneCount {
		q.lastLane = (q.lastLane + 1) % laneCount
		if all := q.waiting[q.lastLane]; len(all) > 0 {
			q.waiting[q.lastLane] = all[1:]
			all[0].admitted <- true
			return
		}
	}

	q.free++
}
