package store

import (
	"context"
	"encoding/binary"
	"slices"
)

// filter reports, for nearly all new commands, that they were not accepted before, without reading the store. It has a
// chain of Bloom filters (Bloom 1970), each for as many commands as the window must have. One is removed when all of
// its commands have left the window. With 16 bits per command and 4 probes, about one new command in 400 is looked up
// unnecessarily in each.
type filter struct {
	generations []generation // the youngest last
	count       int          // commands in the youngest
	capacity    int
	// pending passes on a filter with the commands that the store has. Until then, every command may be known; nil
	// afterwards.
	pending chan *filter
}

// generation is one of the Bloom filters. epoch is that of its newest command in the window.
type generation struct {
	words []uint64
	epoch int64
}

// newFilter returns a filter for a window of n commands. It takes 2 bytes of memory per command in the window,
// allocated as needed.
func newFilter(n int64) *filter {
	return &filter{capacity: int(max(n, 1<<10))}
}

// add adds a command that is in an epoch of the window.
func (f *filter) add(key CommandKey, epoch int64) {
	if len(f.generations) == 0 || f.count >= f.capacity {
		f.generations = slices.DeleteFunc(f.generations, func(g generation) bool {
			return g.epoch <= epoch-windowEpochs
		})
		f.generations = append(f.generations, generation{words: make([]uint64, (f.capacity*16+63)/64)})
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
		case e := <-f.pending:
			f.pending = nil
			if len(f.generations) == 0 {
				f.count = e.count
			}

			f.generations = append(e.generations, f.generations...)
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

	for i := range 4 {
		h := binary.LittleEndian.Uint32(key[4*i:])
		n := uint64(h) * uint64(len(words)*64) >> 32
		if !visit(&words[n/64], 1<<(n%64)) {
			return false
		}
	}

	return true
}

// Resume prepares a store whose contents are kept. It adds the commands in the window to a new filter, in the
// background, because a million take a second. Meanwhile, and if that fails, all look-ups go to Pebble.
func (s *Store) Resume() {
	f := newFilter(s.window.Count)
	s.filter = f
	if s.cancelFill != nil {
		s.cancelFill()
	}

	var ctx context.Context
	ctx, s.cancelFill = context.WithCancel(context.Background())
	earlier := make(chan *filter, 1)
	f.pending = earlier
	s.filling.Go(func() {
		e := newFilter(int64(f.capacity))
		err := s.scan([]byte{kAccepted}, []byte{kAccepted + 1}, func(key, _ []byte) bool {
			if len(key) == numberedPrefixLen+len(CommandKey{}) {
				e.add(CommandKey(key[numberedPrefixLen:]), epochIn(key))
			}

			return ctx.Err() == nil
		})
		switch {
		case err != nil:
			s.opts.Logger.Errorf("read which commands are known: %v", err)
		case ctx.Err() == nil:
			earlier <- e
		}
	})
}
