package producer

import (
	"strings"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

// waiters are the commands whose callers wait for an outcome. An outcome belongs to the command at its offset. It can
// arrive before the broker has acknowledged the command, and thereby told us the offset. Until then, all outcomes with
// the right ID are kept.
type waiters struct {
	// ended, if set, reports how long each wait took, and its error.
	ended func(aggregate string, took time.Duration, err error)
	mu    struct {
		sync.Mutex
		byID map[waitKey][]*waiter
		// followers are by the text of an event.Address, or anyStream.
		followers map[string][]*follower
	}
}

type waitKey struct {
	stream event.Address
	id     string
}

type waiter struct {
	key       waitKey
	began     time.Time
	partition int32
	done      func(event.Outcome, error)
	// offset is the command's offset, or -1 until it is known. early are the outcomes that arrived before that.
	offset int64
	early  []event.Outcome
	gone   bool
}

func (ws *waiters) add(key waitKey, partition int32, done func(event.Outcome, error)) *waiter {
	w := &waiter{key: key, began: time.Now(), partition: partition, done: done, offset: -1}
	ws.mu.Lock()
	ws.mu.byID[key] = append(ws.mu.byID[key], w)
	ws.mu.Unlock()
	return w
}

// give ends the wait, unless it has already ended.
func (ws *waiters) give(w *waiter, o event.Outcome, err error) {
	ws.mu.Lock()
	if w.gone {
		ws.mu.Unlock()
		return
	}

	w.gone = true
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
	if ws.ended != nil {
		ws.ended(w.key.stream.Log(), time.Since(w.began), err)
	}

	w.done(o, err)
}

// placed records the command's offset.
func (ws *waiters) placed(w *waiter, offset int64) {
	ws.mu.Lock()
	w.offset = offset
	var found *event.Outcome
	for i := range w.early {
		if w.early[i].CommandOffset == offset {
			found = &w.early[i]
		}
	}

	w.early = nil
	ws.mu.Unlock()
	if found != nil {
		ws.give(w, *found, nil)
	}
}

// arrived passes an outcome to its waiter.
func (ws *waiters) arrived(o event.Outcome) {
	var found *waiter
	ws.mu.Lock()
	if end := strings.LastIndexByte(o.Origin, '/'); end > 0 {
		for _, stream := range [...]string{o.Origin[:end], anyStream} {
			for _, f := range ws.mu.followers[stream] {
				f.add(o)
			}
		}
	}

	for _, w := range ws.mu.byID[waitKey{o.Address(), o.CommandID}] {
		switch {
		case w.partition != o.Partition:
		case w.offset < 0:
			w.early = append(w.early, o)
		case w.offset == o.CommandOffset:
			found = w
		}
	}
	ws.mu.Unlock()
	if found != nil {
		ws.give(found, o, nil)
	}
}

// all ends every wait with err.
func (ws *waiters) all(err error) {
	ws.mu.Lock()
	var left []*waiter
	for _, l := range ws.mu.byID {
		left = append(left, l...)
	}
	ws.mu.Unlock()
	for _, w := range left {
		ws.give(w, event.Outcome{}, err)
	}
}
