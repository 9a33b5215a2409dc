package readstore

import (
	"slices"
	"sync"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

const (
	// cacheInterval is the number of events between two cached states of a long stream.
	cacheInterval = 1000
	// maxCacheBytes limits the total size of the cached states.
	maxCacheBytes = 16 << 20
	// maxStateBytes limits the size of one cached state.
	maxStateBytes = maxCacheBytes / 8
)

// stateCache caches states of long streams, so that a later request need not fold from the first event. Events never
// change, so cached states stay valid. It is safe for concurrent use.
type stateCache struct {
	mu      sync.Mutex
	streams map[event.Address][]cachedState // in the order of versions
	used    []event.Address                 // the least recently used stream first
	bytes   int                             // the total size of the cached states
}

// cachedState is a snapshot whose state is encoded.
type cachedState struct {
	aggregates.Snapshot // without its State
	state               []byte
}

// latestBefore returns the latest cached state that is not later than the given point in the history, or else the
// initial state.
func (c *stateCache) latestBefore(typ *aggregates.Type, key event.Address, at At) aggregates.Snapshot {
	// A cached state may include events that took effect after EffectiveAt, so the cache cannot be used.
	if !at.EffectiveAt.IsZero() {
		return typ.EmptySnapshot()
	}

	c.mu.Lock()
	cached := c.streams[key]
	if i := slices.Index(c.used, key); i >= 0 {
		c.used = append(slices.Delete(c.used, i, i+1), key)
	}
	c.mu.Unlock()
	for _, entry := range slices.Backward(cached) {
		afterVersion := at.Version > 0 && entry.Version > at.Version
		afterTime := !at.RecordedAt.IsZero() && entry.RecordedTime.After(at.RecordedAt)
		if afterVersion || afterTime {
			continue
		}

		if state, err := typ.Codec.DecodeState(entry.state); err == nil {
			entry.State = state
			return entry.Snapshot
		}
	}

	return typ.EmptySnapshot()
}

// add caches a state if its version is a multiple of cacheInterval and is later than the cached versions of the stream.
// It evicts the least recently used streams if the cache is full.
func (c *stateCache) add(typ *aggregates.Type, key event.Address, snapshot aggregates.Snapshot) {
	if snapshot.Version%cacheInterval != 0 {
		return
	}

	state, err := typ.Codec.EncodeState(nil, snapshot.State)
	if err != nil || len(state) > maxStateBytes {
		return
	}

	snapshot.State = nil
	c.mu.Lock()
	defer c.mu.Unlock()
	cached := c.streams[key]
	if len(cached) > 0 && cached[len(cached)-1].Version >= snapshot.Version {
		return
	}
	if c.streams == nil {
		c.streams = map[event.Address][]cachedState{}
	}
	if cached == nil {
		c.used = append(c.used, key)
	}

	c.streams[key] = append(slices.Clip(cached), cachedState{snapshot, state}) // readers may still use the old slice
	c.bytes += len(state)
	for c.bytes > maxCacheBytes {
		for _, old := range c.streams[c.used[0]] {
			c.bytes -= len(old.state)
		}

		delete(c.streams, c.used[0])
		c.used = c.used[1:]
	}
}
