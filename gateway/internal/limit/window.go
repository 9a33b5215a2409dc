package limit

import "time"

// slots is the number of slots in a window.
const slots = 32

// window counts the requests of one key, by slot. A window usually begins in the middle of a slot, so it overlaps
// one more slot than its length suggests.
type window struct {
	// counts is a ring buffer. The index is the number of the slot, modulo the length of the buffer.
	counts [slots + 1]int32
	// newest is the number of the latest slot. sum is the total of all slots that have not expired.
	newest int64
	sum    int
}

// slotLength returns the length of a slot. It is rounded up, so that all slots together are no shorter than the window.
func slotLength(length time.Duration) time.Duration { return (length + slots - 1) / slots }

// advance moves on to a slot, and discards the counts that are then older than a window. If time goes backwards, it
// does nothing.
func (w *window) advance(slot int64) {
	if slot-w.newest > slots {
		*w = window{newest: slot}
		return
	}

	for ; w.newest < slot; w.newest++ {
		next := (w.newest + 1) % (slots + 1)
		w.sum -= int(w.counts[next])
		w.counts[next] = 0
	}
}

// take counts n requests if the window contains fewer than limit. A large n can therefore exceed the limit. It returns
// the number of remaining requests, and the time until more become available, which is zero if the window is empty.
func (w *window) take(now, length time.Duration, limit, n int) (allowed bool, remaining int, reset time.Duration) {
	size := slotLength(length)
	w.advance(int64(now / size))
	// toExpire is the number of counted requests that must expire before one more request becomes available.
	toExpire := 1
	if w.sum < limit {
		w.counts[w.newest%(slots+1)] += int32(n)
		w.sum += n
		allowed = true
	} else {
		toExpire = w.sum + 1 - limit
	}

	// Go through the slots, oldest first, to find the time at which that many requests have expired.
	for slot := max(0, w.newest-slots); slot <= w.newest && toExpire > 0; slot++ {
		if freed := int(w.counts[slot%(slots+1)]); freed > 0 {
			reset = time.Duration(slot+slots+1)*size - now
			toExpire -= freed
		}
	}

	return allowed, max(0, limit-w.sum), max(0, reset)
}

// remove removes the n requests that were counted last.
func (w *window) remove(n int) {
	for slot := w.newest; slot >= max(0, w.newest-slots) && n > 0; slot-- {
		count := &w.counts[slot%(slots+1)]
		removed := min(n, int(*count))
		*count -= int32(removed)
		w.sum -= removed
		n -= removed
	}
}

// idle reports whether all counted requests have expired at the time now.
func (w *window) idle(now, length time.Duration) bool {
	return int64(now/slotLength(length))-w.newest > slots
}
