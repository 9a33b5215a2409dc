package store

import (
	"context"
	"encoding/binary"
	"math"
	"slices"
)

// filter avoids most lookups in the deduplication window: it recognises nearly all new commands as new without reading
// the store. It is a chain of Bloom filters (Bloom 1970), which grow with the number of commands in the window,
// so that a quiet partition needs little memory. A Bloom filter is removed when all of its commands have left the
// window. All bits of a command are in one block, so that a lookup reads the main memory only once for each Bloom
// filter (Putze, Sanders and Singler 2007). With 16 bits per command and 6 probes, each Bloom filter causes an
// unnecessary lookup for about one new command in 800.
type filter struct {
	generations []generation // oldest first
	count       int          // commands in the newest generation
	// pending delivers a filter with the commands that the store already contained (see Resume). Until that filter
	// arrives, epochsOf returns all epochs for every command. Afterwards, pending is nil.
	pending chan *filter
}

// generation is one of the Bloom filters. words contains its bits. Its commands are in the epochs from firstEpoch to
// lastEpoch.
type generation struct {
	words                 []uint64
	firstEpoch, lastEpoch int64
}

// capacity returns the number of commands for which the generation is sized.
func (g *generation) capacity() int { return len(g.words) * bitsPerWord / bitsPerCommand }

const (
	bitsPerCommand = 16
	probesPerKey   = 6
	bitsPerWord    = 64
	// A block has the size of a CPU's cache line.
	wordsPerBlock = 8
	bitsPerBlock  = wordsPerBlock * bitsPerWord
	// The first generation is sized for firstCapacity commands, and each further one is growthFactor times as large, up
	// to largeCapacity. A large window has about largeGenerations generations instead, because a lookup probes each of
	// them. Fewer would waste memory, because the newest is partly empty, and the oldest has partly expired.
	firstCapacity    = 256_000
	growthFactor     = 4
	largeCapacity    = 4_000_000
	largeGenerations = 8
)

// add adds a command that is in an epoch of the window.
func (f *filter) add(key CommandKey, epoch int64) {
	g := f.newest()
	if g == nil || f.count >= g.capacity() || epoch > g.lastEpoch {
		g = f.advance(epoch)
	}

	f.count++
	g.firstEpoch = min(g.firstEpoch, epoch)
	f.probe(g.words, key, func(word *uint64, bit uint64) bool {
		*word |= bit
		return true
	})
}

// newest returns the newest generation, or nil if there is none.
func (f *filter) newest() *generation {
	if len(f.generations) == 0 {
		return nil
	}

	return &f.generations[len(f.generations)-1]
}

// advance removes the generations that have expired in an epoch, and returns one with room for a command of that epoch.
func (f *filter) advance(epoch int64) *generation {
	current := f.newest()
	if current != nil && f.count < current.capacity() {
		current.lastEpoch = epoch
		f.removeExpired(epoch)
		return f.newest()
	}

	f.removeExpired(epoch)
	total, grown := 0, firstCapacity
	for _, g := range f.generations {
		total += g.capacity()
		grown = growthFactor * g.capacity()
	}

	capacity := min(grown, max(largeCapacity, total/largeGenerations))
	wordCount := (capacity*bitsPerCommand + bitsPerBlock - 1) / bitsPerBlock * wordsPerBlock
	f.generations = append(f.generations, generation{make([]uint64, wordCount), epoch, epoch})
	f.count = 0
	return f.newest()
}

func (f *filter) removeExpired(epoch int64) {
	f.generations = slices.DeleteFunc(f.generations, func(g generation) bool { return Expired(g.lastEpoch, epoch) })
}

// epochsOf returns the range of the epochs that can contain a key. For nearly all keys that are not in the window, the
// range is empty: last is less than first.
func (f *filter) epochsOf(key CommandKey) (first, last int64) {
	if f.pending != nil {
		select {
		case earlier := <-f.pending:
			f.pending = nil
			if len(f.generations) == 0 {
				f.count = earlier.count
			}

			f.generations = append(earlier.generations, f.generations...)
		default:
			return 0, math.MaxInt64
		}
	}

	first, last = math.MaxInt64, -1
	has := func(word *uint64, bit uint64) bool { return *word&bit != 0 }
	for i := range f.generations {
		if g := &f.generations[i]; f.probe(g.words, key, has) {
			first = min(first, g.firstEpoch)
			last = max(last, g.lastEpoch)
		}
	}

	return first, last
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
	current := &filter{}
	s.filter = current
	if s.cancelFill != nil {
		s.cancelFill()
	}

	var ctx context.Context
	ctx, s.cancelFill = context.WithCancel(context.Background())
	pending := make(chan *filter, 1)
	current.pending = pending
	s.filling.Go(func() {
		filled := &filter{}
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
