package readstore

import (
	"slices"
	"sync"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
)

const (
	// stride is how many events apart the kept states of a long stream are.
	stride = 1000
	// keptBytes limits all kept states together.
	keptBytes = 16 << 20
)

// folds keeps states of long streams, so that the next one need not be folded from the first event. Events never
// change, so neither do these. It is safe for concurrent use.
type folds struct {
	mu      sync.Mutex
	streams map[event.Address][]folded // in the order of versions
	used    []event.Address            // the latest last
	bytes   int
}

type folded struct {
	aggregates.Snapshot // without its State
	state               []byte
}

// before returns the last kept state that at includes, or the initial one.
func (f *folds) before(t *aggregates.Type, key event.Address, at At) aggregates.Snapshot {
	if !at.EffectiveAt.IsZero() {
		return t.EmptySnapshot()
	}

	f.mu.Lock()
	all := f.streams[key]
	if i := slices.Index(f.used, key); i >= 0 {
		f.used = append(slices.Delete(f.used, i, i+1), key)
	}
	f.mu.Unlock()
	for _, s := range slices.Backward(all) {
		if at.Version > 0 && s.Version > at.Version || !at.RecordedAt.IsZero() && s.RecordedTime.After(at.RecordedAt) {
			continue
		}

		if state, err := t.Codec.DecodeState(s.state); err == nil {
			s.State = state
			return s.Snapshot
		}
	}

	return t.EmptySnapshot()
}

// keep keeps a state if it is the next one to keep.
func (f *folds) keep(t *aggregates.Type, key event.Address, s aggregates.Snapshot) {
	if s.Version%stride != 0 {
		return
	}

	state, err := t.Codec.EncodeState(nil, s.State)
	if err != nil || len(state) > keptBytes/8 {
		return
	}

	s.State = nil
	f.mu.Lock()
	defer f.mu.Unlock()
	all := f.streams[key]
	if len(all) > 0 && all[len(all)-1].Version >= s.Version {
		return
	}
	if f.streams == nil {
		f.streams = map[event.Address][]folded{}
	}
	if all == nil {
		f.used = append(f.used, key)
	}

	f.streams[key] = append(slices.Clip(all), folded{s, state}) // a reader may have the old slice
	for f.bytes += len(state); f.bytes > keptBytes; {
		for _, old := range f.streams[f.used[0]] {
			f.bytes -= len(old.state)
		}

		delete(f.streams, f.used[0])
		f.used = f.used[1:]
	}
}
