package store

import (
	"context"
	"encoding/binary"
	"slices"
)

// filter avoids most lookups in the deduplication window: it recognises nearly all new commands as new without reading
// the store. It is a chain of Bloom filters (Bloom 1970), which grow up to as many commands as the window must
// contain, so that a quiet partition needs little memory. A Bloom filter is removed when all of its commands have left
// the window. All bits of a command are in one block, so that a lookup reads the main memory only once for each Bloom
// filter (Putze, Sanders and Singler 2007). With 16 bits per command and 6 probes, each Bloom filter causes an
// unnecessary lookup for about one new command in 800.
type filter struct {
	generations []generation // oldest first
	count       int          // commands in the newest generation
	capacity    int          // commands in the largest generation
	// pending delivers a filter with the commands that the store already contained (see Resume). Until that filter
	// arrives, mayContain returns true for every command. Afterwards, pending is nil.
	pending chan *filter
}

// generation is one of the Bloom filters. words contains its bits, and epoch is the epoch (see Window) of its newest
// command.
type generation struct {
	words []uint64
	epoch int64
}

const (
	bitsPerCommand    = 16
	probesPerKey      = 6
	minFilterCapacity = 1 << 10 // commands
	bitsPerWord       = 64
	// A block has the size of a CPU's cache line.
	wordsPerBlock = 8
	bitsPerBlock  = wordsPerBlock * bitsPerWord
	// The first generation is sized for at most firstCapacity commands, and each further one is growthFactor times as
	// large.
	firstCapacity = 256_000
	growthFactor  = 4
)

// newFilter returns a filter for a window of n commands. It takes 2 bytes of memory per command in the window,
// allocated as needed.
func newFilter(n int64) *filter {
	return &filter{capacity: int(max(n, minFilterCapacity))}
}

// add adds a command that is in an epoch of the window.
func (f *filter) add(key CommandKey, epoch int64) {
	if newest := f.newestCapacity(); f.count >= newest {
		capacity := min(max(firstCapacity, growthFactor*newest), f.capacity)
		f.generations = slices.DeleteFunc(f.generations, func(g generation) bool {
			return Expired(g.epoch, epoch)
		})
		wordCount := (capacity*bitsPerCommand + bitsPerBlock - 1) / bitsPerBlock * wordsPerBlock
		f.generations = append(f.generations, generation{words: make([]uint64, wordCount)})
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

// newestCapacity returns the number of commands for which the newest generation is sized, or 0 if there is none.
func (f *filter) newestCapacity() int {
	if len(f.generations) == 0 {
		return 0
	}

	return len(f.generations[len(f.generations)-1].words) * bitsPerWord / bitsPerCommand
}

// mayContain returns false only if the key was never added, or was added so long ago that it has left the window.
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

// probe calls visit for each of the key's bits in a Bloom filter, and reports whether all calls returned true. It stops
// at the first false. The key is already a cryptographic hash, so its first 4 bytes select a block, and each further
// pair of bytes selects one bit in that block.
func (f *filter) probe(words []uint64, key CommandKey, visit func(*uint64, uint64) bool) bool {
	if len(words) == 0 {
		return false
	}

	// Scale the 32-bit hash to the number of blocks. This is faster than a division.
	blockIndex := uint64(binary.LittleEndian.Uint32(key[:])) * uint64(len(words)/wordsPerBlock) >> 32
	block := words[blockIndex*wordsPerBlock:]
	for i := range probesPerKey {
		bitIndex := binary.LittleEndian.Uint16(key[4+2*i:]) % bitsPerBlock
		if !visit(&block[bitIndex/bitsPerWord], 1<<(bitIndex%bitsPerWord)) {
			return false
		}
	}

	return true
}

// Resume prepares a store for use with its existing contents. It adds the commands in the deduplication window to a new
// filter. The filter is filled in the background, because a million commands take a second. Until the filter is
// complete, or if filling it fails, all lookups go to Pebble.
func (s *Store) Resume() {
	current := newFilter(s.window.Count)
	s.filter = current
	if s.cancelFill != nil {
		s.cancelFill()
	}

	var ctx context.Context
	ctx, s.cancelFill = context.WithCancel(context.Background())
	pending := make(chan *filter, 1)
	current.pending = pending
	s.filling.Go(func() {
		filled := newFilter(int64(current.capacity))
		err := s.scan([]byte{kindAccepted}, []byte{kindAccepted + 1}, func(key, _ []byte) bool {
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
