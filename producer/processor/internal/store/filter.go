package store

import (
	"context"
	"encoding/binary"
	"slices"
)

// filter recognises nearly all new commands as new without reading the store. It is a chain of Bloom filters (Bloom
// 1970), each sized for as many commands as the window must contain. A Bloom filter is removed when all of its commands
// have left the window. With 16 bits per command and 4 probes, each Bloom filter causes an unnecessary lookup for about
// one new command in 400.
type filter struct {
	generations []generation // oldest first
	count       int          // commands in the newest generation
	capacity    int
	// pending delivers a filter with the commands that the store already contained (see Resume). Until then, every
	// command may be in the window. pending is nil afterwards.
	pending chan *filter
}

// generation is one of the Bloom filters. epoch is the epoch of its newest command.
type generation struct {
	words []uint64
	epoch int64
}

const (
	bitsPerCommand    = 16
	probesPerKey      = 4
	minFilterCapacity = 1 << 10
)

// newFilter returns a filter for a window of n commands. It takes 2 bytes of memory per command in the window,
// allocated as needed.
func newFilter(n int64) *filter {
	return &filter{capacity: int(max(n, minFilterCapacity))}
}

// add adds a command that is in an epoch of the window.
func (f *filter) add(key CommandKey, epoch int64) {
	if len(f.generations) == 0 || f.count >= f.capacity {
		f.generations = slices.DeleteFunc(f.generations, func(g generation) bool {
			return Expired(g.epoch, epoch)
		})
		f.generations = append(f.generations, generation{words: make([]uint64, (f.capacity*bitsPerCommand+63)/64)})
		f.count = 0
	}

	f.count++
	g := &f.generations[len(f.generations)-1]
	g.epoch = max(g.epoch, epoch)
	f.probe(g.words, key, func(word *uint64, bit uint64) bool {
		*word |= bit
		return true
	})
}

// mayContain returns false if the key was not added, or so long ago that it has left the window.
func (f *filter) mayContain(key CommandKey) bool {
	if f.pending != nil {
		select {
		case earlier := <-f.pending:
			f.pending = nil
			if len(f.generations) == 0 {
				f.count = earlier.count
			}

			f.generations = append(earlier.generations, f.generations...)
		default:
			return true
		}
	}

	has := func(word *uint64, bit uint64) bool { return *word&bit != 0 }
	return slices.ContainsFunc(f.generations, func(g generation) bool { return f.probe(g.words, key, has) })
}

// probe visits the key's bits until visit returns false. The key is a cryptographic hash, so its parts serve as the
// probes.
func (f *filter) probe(words []uint64, key CommandKey, visit func(*uint64, uint64) bool) bool {
	if len(words) == 0 {
		return false
	}

	for i := range probesPerKey {
		h := binary.LittleEndian.Uint32(key[4*i:])
		n := uint64(h) * uint64(len(words)*64) >> 32
		if !visit(&words[n/64], 1<<(n%64)) {
			return false
		}
	}

	return true
}

// Resume prepares a store whose contents are kept. It adds the commands in the window to a new filter. This runs in the
// background, because a million commands take a second. Until it is done, or if it fails, all lookups go to Pebble.
func (s *Store) Resume() {
	f := newFilter(s.window.Count)
	s.filter = f
	if s.cancelFill != nil {
		s.cancelFill()
	}

	var ctx context.Context
	ctx, s.cancelFill = context.WithCancel(context.Background())
	pending := make(chan *filter, 1)
	f.pending = pending
	s.filling.Go(func() {
		filled := newFilter(int64(f.capacity))
		err := s.scan([]byte{kAccepted}, []byte{kAccepted + 1}, func(key, _ []byte) bool {
			if len(key) == numberedPrefixLen+len(CommandKey{}) {
				filled.add(CommandKey(key[numberedPrefixLen:]), epochIn(key))
			}

			return ctx.Err() == nil
		})
		switch {
		case err != nil:
			s.opts.Logger.Errorf("read the deduplication window: %v", err)
		case ctx.Err() == nil:
			pending <- filled
		}
	})
}
