package publisher

import (
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// waiters matches outcomes to the callers that wait for them.
//
// An outcome identifies its command by offset, but the publisher learns that offset only from the broker's
// acknowledgment, which can arrive after the outcome. Until the offset is known, a waiter keeps every outcome that has
// its command ID.
type waiters struct {
	// onEnd, if set, receives the duration and the error of each wait.
	onEnd func(aggregate string, took time.Duration, err error)
	mu    struct {
		sync.Mutex
		byID map[waitKey][]*waiter
		// followers is indexed by event.Address.String, or by anyStream.
		// A follower waits for the outcomes of the commands that reactors send (see KafkaTransport.Await).
		followers map[string][]*follower
	}
}

// waitKey identifies a command by its stream and its ID. Several callers can wait with the same key.
type waitKey struct {
	stream event.Address
	id     string
}

// waiter is one caller that waits for the outcome of a command.
type waiter struct {
	key       waitKey
	start     time.Time
	partition int32
	done      func(wire.Outcome, error)
	// offset is the command's offset, or -1 until the broker acknowledges the command. early contains the outcomes that
	// arrived before the acknowledgment.
	offset   int64
	early    []wire.Outcome
	finished bool
}

// add registers a waiter. The done callback is called exactly once, when the wait ends, without ws.mu.
func (ws *waiters) add(key waitKey, partition int32, done func(wire.Outcome, error)) *waiter {
	w := &waiter{key: key, start: time.Now(), partition: partition, done: done, offset: -1}
	ws.mu.Lock()
	ws.mu.byID[key] = append(ws.mu.byID[key], w)
	ws.mu.Unlock()
	return w
}

// finish ends the wait, unless it has already ended.
func (ws *waiters) finish(w *waiter, outcome wire.Outcome, err error) {
	ws.mu.Lock()
	if w.finished {
		ws.mu.Unlock()
		return
	}

	w.finished = true
	rest := ws.mu.byID[w.key][:0]
	for _, other := range ws.mu.byID[w.key] {
		if other != w {
			rest = append(rest, other)
		}
	}

	if len(rest) == 0 {
		delete(ws.mu.byID, w.key)
	} else {
		ws.mu.byID[w.key] = rest
	}
	ws.mu.Unlock()
	if ws.onEnd != nil {
		ws.onEnd(w.key.stream.Log(), time.Since(w.start), err)
	}

	w.done(outcome, err)
}

// setOffset records the command's offset, and ends the wait if the command's outcome has already arrived.
func (ws *waiters) setOffset(w *waiter, offset int64) {
	ws.mu.Lock()
	w.offset = offset
	var found *wire.Outcome
	for i := range w.early {
		if w.early[i].CommandOffset == offset {
			found = &w.early[i]
		}
	}

	w.early = nil
	ws.mu.Unlock()
	if found != nil {
		ws.finish(w, *found, nil)
	}
}

// deliver passes an outcome to its waiter, and to its followers.
func (ws *waiters) deliver(outcome wire.Outcome) {
	var found *waiter
	ws.mu.Lock()
	ws.notifyFollowers(&outcome)
	for _, w := range ws.mu.byID[waitKey{outcome.Address(), outcome.CommandID}] {
		if w.partition != outcome.Partition {
			continue
		}

		switch {
		case w.offset < 0:
			w.early = append(w.early, outcome)
		case w.offset == outcome.CommandOffset:
			found = w
		}
	}
	ws.mu.Unlock()
	if found != nil {
		ws.finish(found, outcome, nil)
	}
}

// failAll ends every wait with err.
func (ws *waiters) failAll(err error) {
	ws.mu.Lock()
	var remaining []*waiter
	for _, sameKey := range ws.mu.byID {
		remaining = append(remaining, sameKey...)
	}
	ws.mu.Unlock()
	for _, w := range remaining {
		ws.finish(w, wire.Outcome{}, err)
	}
}

// count returns the number of distinct commands that are waited for.
func (ws *waiters) count() int {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	return len(ws.mu.byID)
}
