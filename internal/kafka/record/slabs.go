package record

// slabs allocates from blocks that are reused from one batch to the next. The zero value is ready to use.
type slabs[T any] struct {
	// cur is the block that is being filled.
	cur []T
	// used contains the full blocks of this batch. free contains the empty blocks from earlier batches.
	used, free [][]T
}

// keptBlocks is the maximum number of blocks kept for the next batch. The others are left to the garbage collector.
const keptBlocks = 64

// reserve makes room for count more elements in cur. If cur is too full, reserve switches to another block, so earlier
// elements never move. Blocks start at the first requested size and double up to maxSize. So a single record is cheap,
// and a batch needs few blocks.
func (s *slabs[T]) reserve(count, maxSize int) {
	if cap(s.cur)-len(s.cur) >= count {
		return
	}

	lastSize := cap(s.cur)
	if lastSize > 0 {
		s.used = append(s.used, s.cur)
	}

	if i := len(s.free) - 1; i >= 0 && cap(s.free[i]) >= count {
		s.cur = s.free[i]
		s.free = s.free[:i]
		return
	}

	s.cur = make([]T, 0, max(count, min(2*lastSize, maxSize)))
}

// reset reclaims everything that was allocated.
func (s *slabs[T]) reset() {
	for _, b := range append(s.used, s.cur) {
		clear(b)
		if cap(b) > 0 && len(s.free) < keptBlocks {
			s.free = append(s.free, b[:0])
		}
	}

	clear(s.used)
	s.cur = nil
	s.used = s.used[:0]
}
