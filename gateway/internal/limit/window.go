package limit

import "time"

// slots is the number of slots in a window, in this process.
const slots = 32

// window counts the requests of one key, by slot. It has one slot more than a window is long, because a window can
// touch that many.
type window struct {
	counts [slots + 1]int32
	// newest is the number of the latest slot. sum is the total of all slots; older ones have been subtracted.
	newest int64
	sum    int
}

// width returns the length of a slot. It is rounded up, so that all slots together are no shorter than the window.
func width(long time.Duration) time.Duration { return (long + slots - 1) / slots }

// advance moves on to a slot, and forgets what is older than a window by then. If time goes backwards, it does nothing.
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

// take counts n requests now, if there were fewer than most; so many at once can exceed it. It returns how many remain,
// and the time until there are more, which is zero if none are used.
func (w *window) take(now, long time.Duration, most, n int) (allowed bool, remaining int, reset time.Duration) {
	size := width(long)
	w.advance(int64(now / size))
	missing := 1
	if w.sum < most {
		w.counts[w.newest%(slots+1)] += int32(n)
		w.sum += n
		allowed = true
	} else {
		missing = w.sum + 1 - most
	}

	for slot := max(0, w.newest-slots); slot <= w.newest && missing > 0; slot++ {
		if freed := int(w.counts[slot%(slots+1)]); freed > 0 {
			reset = time.Duration(slot+slots+1)*size - now
			missing -= freed
		}
	}

	return allowed, max(0, most-w.sum), max(0, reset)
}

// idle reports whether no request counts any more at that time.
func (w *window) idle(now, long time.Duration) bool {
	return int64(now/width(long))-w.newest > slots
}
