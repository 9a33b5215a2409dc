package engine

// A turn makes the records without a key publish their commands in the order in which they were read. Such records do
// not wait for each other's outcomes, because that would process them one at a time.
//
// Only the goroutine of its record uses a turn. The methods do nothing for a nil turn.
type turn struct {
	// previous is closed when the previous turn has ended. It is nil for the first turn.
	previous <-chan struct{}
	ended    chan struct{}
	hasEnded bool
}

// next returns the turn after t.
func (t *turn) next() *turn {
	following := &turn{ended: make(chan struct{})}
	if t != nil {
		following.previous = t.ended
	}

	return following
}

// await waits until all earlier turns have ended. They end at the latest with their session.
func (t *turn) await() {
	if t != nil && t.previous != nil {
		<-t.previous
	}
}

// end lets the next turn begin. It may be called more than once.
func (t *turn) end() {
	if t == nil || t.hasEnded {
		return
	}

	t.await()
	t.hasEnded = true
	close(t.ended)
}
